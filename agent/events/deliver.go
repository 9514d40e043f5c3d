package events

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"grapevine/agent/events/webhook"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

const (
	// giveUpAfter is the age at which an event is no longer sent.
	giveUpAfter = 24 * time.Hour
	// maxRetryPause is the longest pause between two attempts, unless the receiver asks for more.
	maxRetryPause = time.Minute
	// lateAfter is the age from which a chat message contains the time of its event.
	lateAfter = time.Minute
)

// sender sends events to one webhook, in order.
type sender struct {
	// active is set while a goroutine sends events. Only that goroutine may then use the fields below.
	active  atomic.Bool
	hook    Webhook
	backoff sleep.Backoff
	retryAt time.Time // zero unless the last attempt failed
}

// deliver starts a goroutine for each webhook whose events are due, so that a slow webhook delays no other.
func (r *reporter) deliver(ctx context.Context, config Config) {
	// Find the active senders before the journal is read, because they may still mark events as sent.
	active := maps.Clone(r.senders)
	maps.DeleteFunc(active, func(_ string, s *sender) bool { return !s.active.Load() })
	pending := r.current().pending()
	maps.DeleteFunc(r.senders, func(name string, _ *sender) bool { return active[name] == nil && pending[name] == nil })
	for name, events := range pending {
		hook, exists := config.Webhooks[name]
		switch {
		case active[name] != nil:
		case !exists:
			r.giveUp(name, events, "the webhook was removed")
		case r.age(events[0]) > giveUpAfter:
			expired := slices.DeleteFunc(events, func(e Event) bool { return r.age(e) <= giveUpAfter })
			r.giveUp(name, expired, "the webhook did not accept it within 24 hours")
		default:
			r.startSender(ctx, name, hook, config.Source, events)
		}
	}
}

func (r *Recorder) giveUp(name string, events []Event, why string) {
	r.o.Logger.Warn("events are not sent to a webhook", "webhook", name, "events", len(events), "why", why)
	r.update(func(j journal) journal { return j.withResult(name, events, Delivery{State: Failed, Error: why}) })
}

func (r *reporter) startSender(ctx context.Context, name string, hook Webhook, source string, events []Event) {
	s := r.senders[name]
	if s == nil || !reflect.DeepEqual(s.hook, hook) { // a corrected webhook is tried at once
		s = &sender{hook: hook, backoff: sleep.Backoff{Least: pollEvery, Most: maxRetryPause}}
		r.senders[name] = s
	}
	if time.Now().Before(s.retryAt) {
		return
	}
	s.active.Store(true)
	r.busy.Add(1)
	r.sending.Go(func() {
		defer r.busy.Add(-1)
		defer s.active.Store(false)
		// Stop after pollEvery, because the next round must check the role and the configuration again.
		for began := time.Now(); len(events) > 0 && time.Since(began) < pollEvery; {
			body, n := hook.body(source, events)
			err := r.o.Gateway.Send(ctx, hook.Target, events[0].ID, body)
			r.noteAttempt(name, s, events[:n], err)
			if err != nil || hook.Chat != "" { // chat services accept about one message per second
				return
			}
			events = events[n:]
		}
	})
}

// noteAttempt records the result of a request, and schedules the next attempt after a failure.
func (r *Recorder) noteAttempt(name string, s *sender, events []Event, err error) {
	result := Delivery{State: Sent, Attempts: 1}
	if err == nil {
		if !s.retryAt.IsZero() {
			r.o.Logger.Info("webhook accepts events again", "webhook", name)
		}
		s.backoff.Reset()
		s.retryAt = time.Time{}
	} else {
		r.failures.Add(1)
		result.State, result.Error = Pending, shorten(err.Error())
		pause := s.backoff.Next()
		if refused, is := errors.AsType[*webhook.StatusError](err); is && refused.Permanent() {
			result.State, pause = Failed, 0
		} else if is {
			pause = max(pause, refused.RetryAfter)
		}
		if s.retryAt.IsZero() || result.State == Failed {
			r.o.Logger.Warn("can't send an event to a webhook", "webhook", name, "id", events[0].ID, "retry", result.State == Pending, "err", err)
		}
		s.retryAt = time.Now().Add(pause)
	}
	r.update(func(j journal) journal { return j.withResult(name, events, result) })
}

// body returns the body of the next request, which contains the first n events.
func (w Webhook) body(source string, events []Event) (body []byte, n int) {
	if w.Chat == "" {
		e := events[0]
		e.Deliveries = nil
		body, _ = json.Marshal(struct { // an event can always be encoded
			Event
			Source string `json:"source,omitempty"`
		}{e, source})
		return body, 1
	}
	lines := xslices.Map(events, func(e Event) string { return chatLine(source, e) })
	return w.Chat.Message(lines)
}

func chatLine(source string, e Event) string {
	line := "Problem: " + e.Text
	switch {
	case e.Kind == testKind:
		line = "Test: " + e.Text
	case e.Subject.Policy != "":
		line = "Quota: " + e.Text
	case e.Subject.Change != "":
		line = "Change of " + e.Subject.Change + ": " + e.Text
	case e.Resolves == e.ID && e.Subject.Certificate != "": // the state of a host, which ends no problem
		line = "Note: " + e.Text
	case e.Resolves != "":
		line = "Resolved: " + e.Text
	}
	if source != "" {
		line = "[" + source + "] " + line
	}
	if time.Since(e.Time) > lateAfter {
		line += " (at " + e.Time.Format(time.DateTime) + " UTC)"
	}
	return line
}

const testKind Kind = "test"

// ErrNoWebhook means that the configuration has no webhook with the given name.
var ErrNoWebhook = errors.New("gateway/config/events has no such webhook")

// Test makes one attempt to send an event of the kind test from this node to a webhook. The event is not recorded.
// The node must run a gateway.
func (r *Recorder) Test(ctx context.Context, name string) (Event, error) {
	config := r.o.Gateway.Config()
	hook, exists := config.Webhooks[name]
	if !exists {
		return Event{}, ErrNoWebhook
	}
	e := Event{Kind: testKind, Text: "webhook " + name + " receives events"}
	r.stamp(&e)
	body, _ := hook.body(config.Source, []Event{e})
	return e, r.o.Gateway.Send(ctx, hook.Target, e.ID, body)
}
