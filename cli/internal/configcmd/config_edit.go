package configcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"regexp"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

var Edit = command.Command{
	Name: "edit", OnNode: true, Usage: "change a value in an editor", ArgsUsage: "KEY",
	Description: "Opens the value in $VISUAL, $EDITOR or vi: as YAML under gateway/, and otherwise as it is. The result is only written\n" +
		"if nobody has changed the key meanwhile. If it can't be written, your text stays in a file. An empty file cancels the edit.",
	Flags: []command.Flag{command.DryRunFlag, command.AcceptFlag, command.MessageFlag, command.WaitFlag}, Run: runConfigEdit,
}

// draft is a value in a temporary file, which only its owner may read.
type draft struct {
	key, path string
	free      bool // the key has no schema
	secret    bool // the value contains secrets
	original  []byte
}

// leadingComments must not begin a value with secrets: a text that doesn't begin with a field is the secret itself.
var leadingComments = regexp.MustCompile(`\A(\s*#.*\n?)+`)

func runConfigEdit(s *command.Session) error {
	r, err := s.WriteTo(endpoint.PutKey, s.Arg())
	if err != nil {
		return err
	}
	var stored api.Envelope
	read := command.DetailRequest(r.Key)
	if err := s.Fetch(read, &stored); err != nil {
		return err
	}
	if err := command.Compare(r.Header, stored.ModRev); err != nil {
		return err
	}
	read.Query = nil // without the envelope, the value keeps its layout
	text, err := s.Agent.Do(s.Context, read)
	if err != nil {
		return err
	}
	d, err := newDraft(stored, text)
	if err != nil {
		return err
	}
	w, err := edit(s, d, r)
	for command.ExitCode(err) == command.ExitInvalid && s.CanAsk() {
		command.AsFailure(err).Tell(s.Stderr, command.StyleFor(s.Stderr, s.Bool("no-color")), command.Writes)
		if s.Confirm("edit it again") != nil {
			break
		}
		w, err = edit(s, d, r)
	}
	if err == nil && w != nil && s.Bool("dry-run") {
		defer s.Say("your text is in %s", d.path)
	} else if err = d.finish(err, stored.ModRev); err != nil {
		return err
	}
	if w == nil {
		s.Say("no changes: nothing to write")
		return nil
	}
	return printWritten(s, *w)
}

func newDraft(e api.Envelope, text []byte) (draft, error) {
	d := draft{key: e.Key, free: !kv.Under("gateway", kv.Key(e.Key)), original: text}
	d.secret = kv.Under("gateway/secrets", kv.Key(e.Key)) || kv.Under("gateway/certs", kv.Key(e.Key))
	if value, err := command.DecodeJSON(d.original); err == nil && !d.free {
		heading := command.When(!d.secret, fmt.Sprintf("# %s at revision %s\n", e.Key, command.ShortRev(e.ModRev)))
		d.original = command.AppendYAML([]byte(heading), value)
	}
	file, err := os.CreateTemp("", "grapevine-*"+command.When(!d.free, ".yaml"))
	if err != nil {
		return d, err
	}
	d.path = file.Name()
	_, err = file.Write(d.original)
	return d, errors.Join(err, file.Close())
}

// edit runs the editor, and writes the draft with the request r. The result is nil if the draft is unchanged or empty.
func edit(s *command.Session, d draft, r command.Request) (*api.Written, error) {
	// The shell splits the variable, as for git. So it may contain arguments, such as "code --wait".
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	cmd := exec.Command("sh", "-c", editor+` "$1"`, "sh", d.path)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.Stdin, s.Stdout, s.Stderr
	if err := cmd.Run(); err != nil {
		return nil, command.Failed("editor %q: %v", editor, err).Try("another editor in VISUAL or EDITOR")
	}
	v, err := command.ReadValue("@"+d.path, nil)
	if d.secret {
		v.Data = leadingComments.ReplaceAll(v.Data, nil)
	}
	if err != nil || bytes.Equal(v.Data, d.original) || len(bytes.TrimSpace(v.Data)) == 0 {
		return nil, err
	}
	if _, err := spec.Decode(d.key, v.Data, v.Form); err != nil {
		return nil, command.Faulty(d.key, err)
	}
	r.Body = v.Data
	r.Header.Set("Content-Type", v.ContentType(d.free))
	var w api.Written
	return &w, s.Fetch(r, &w)
}

// finish removes the file, unless it has changes that were not written because of err. In that case, it adds the file to err.
// rev is the revision that was edited.
func (d draft) finish(err error, rev string) error {
	if text, unread := userinput.ReadFile(d.path, int64(len(d.original))); err == nil || errors.Is(unread, fs.ErrNotExist) || unread == nil && bytes.Equal(text, d.original) {
		os.Remove(d.path) // a leftover temporary file doesn't change the outcome
		return err
	}
	f := *command.AsFailure(err)
	f.Details = append(f.Details, "your text is in "+d.path)
	f.Next = fmt.Sprintf("agent config set %s @%s", d.key, d.path)
	if len(f.Unaccepted) > 0 {
		f.Next += " --cas " + rev + " " + acceptFlags(f.Unaccepted)
	}
	if f.Code == command.ExitConflict {
		f.Next = "agent config history --diff -n 1 " + d.key
	}
	return &f
}
