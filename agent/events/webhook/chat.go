package webhook

import (
	"encoding/json"
	"strings"

	"grapevine/internal/base/escape"
)

// Chat is the message format of a chat service.
type Chat string

// Supported chat services.
const (
	Slack   Chat = "slack"
	Discord Chat = "discord"
	Teams   Chat = "teams"
)

// maxText is the maximum length of a message, in bytes. Discord has the lowest limit, with 2000 characters.
const maxText = 2000

type object = map[string]any

// slackEscaper escapes the characters that Slack uses for mentions and links.
var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// Message returns the body of a message with the first n lines: as many as fit, and at least one. The lines can't
// mention users, disguise a link or begin another line, because they may contain text from backends.
func (c Chat) Message(lines []string) (body []byte, n int) {
	text := plain(lines[0])
	text = strings.ToValidUTF8(text[:min(len(text), maxText)], "")
	for n = 1; n < len(lines) && len(text)+len(plain(lines[n])) < maxText; n++ {
		text += "\n" + plain(lines[n])
	}
	var message object
	switch c {
	case Slack:
		message = object{"text": slackEscaper.Replace(text)}
	case Discord:
		message = object{"content": text, "allowed_mentions": object{"parse": []string{}}}
	case Teams:
		message = teamsMessage(text)
	}
	body, _ = json.Marshal(message) // strings can always be encoded
	return body, n
}

// plain escapes control characters, and separates the two parts of a link in Markdown.
func plain(line string) string { return strings.ReplaceAll(escape.Line(line), "](", "] (") }

// teamsMessage returns a message with an Adaptive Card, which the workflows of Microsoft Teams expect.
func teamsMessage(text string) object {
	var blocks []object
	for line := range strings.SplitSeq(text, "\n") {
		blocks = append(blocks, object{"type": "TextBlock", "text": line, "wrap": true})
	}
	card := object{"type": "AdaptiveCard", "version": "1.2", "body": blocks}
	return object{"type": "message", "attachments": []object{{"contentType": "application/vnd.microsoft.card.adaptive", "content": card}}}
}
