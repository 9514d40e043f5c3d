package maintenance

import (
	"cmp"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
)

func (w *window) refuse(x *exchange.Exchange, now time.Time) {
	w.tally.turnedAway.Add(1)
	w.answer(x, now)
}

func (w *window) answer(x *exchange.Exchange, now time.Time) {
	seconds := int(math.Ceil(w.retryAfter(now).Seconds()))
	retryAfter := exchange.Field{Name: []byte("Retry-After"), Value: strconv.AppendInt(nil, int64(seconds), 10)}
	body, _, _ := transform.String(unicode.BOMOverride(transform.Nop), w.spec.Body) // a byte order mark would hide the type
	if body == "" {
		x.Fail(errcode.Maintenance.Problem(w.detail(), retryAfter))
		return
	}
	x.Reason = errcode.Maintenance.Name
	x.Respond(503, typeOf(body), []byte(body))
	x.Response.Fields = append(x.Response.Fields, retryAfter)
}

func (w *window) detail() string {
	what := "The service is under maintenance"
	if w.spec.Reason == "" {
		return what + "."
	}
	return what + ": " + strings.TrimSuffix(w.spec.Reason, ".") + "."
}

// typeOf guesses the media type of a configured body: HTML, JSON or text.
func typeOf(body string) string {
	switch {
	case strings.HasPrefix(strings.TrimSpace(body), "<"):
		return "text/html; charset=utf-8"
	case json.Valid([]byte(body)):
		return "application/json"
	}
	return "text/plain; charset=utf-8"
}

// AnswerAborted responds to a request that had no response when the grace period of a maintenance ended.
func (m *State) AnswerAborted(x *exchange.Exchange, cluster string) {
	now, ws := m.now(), m.windows.Load().For(x)
	if w := cmp.Or(ws.refusing(cluster, x.Request.Client, now), ws.refusing("", x.Request.Client, now)); w != nil {
		w.answer(x, now)
		return
	}
	failure.Unavailable(x, errcode.Maintenance, "The service is under maintenance.")
}
