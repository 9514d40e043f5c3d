package purge_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/httpcache/purge"
)

func TestCheck(t *testing.T) {
	for p, want := range map[purge.Purge]string{
		{URL: "HTTPS://a.test?x"}: "", {Prefix: "/"}: "", {Route: "r"}: "", {Tag: "a:1"}: "",
		{}: "exactly one", {URL: "/", Tag: "a"}: "exactly one", {URL: "a.test/x"}: "neither an http", {URL: "http:///x"}: "neither an http",
		{URL: "/%zz"}: `url "/%zz"`, {URL: "/ü"}: "must be ASCII", {Tag: "a\x1b"}: `"a\x1b": must be ASCII`, {Tag: "a,b"}: "one tag",
		{Prefix: "/a/*"}: "wildcard", {URL: "/a/*"}: "use a prefix", {Tag: strings.Repeat("a", 9000)}: "at most 8192",
	} {
		if err := p.Check(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.40v: got %v, want %q", p, err, want)
		}
	}
}

// network has the nodes a, b and c, which all count as live.
type network struct {
	mu      sync.Mutex
	logs    map[string]*purge.Log
	applied map[string][]string // tags, or "" for everything
	cut     string
}

type link struct {
	*network
	self string
}

func (link) Gateways() (map[string]string, <-chan struct{}) {
	return map[string]string{"a": "A", "b": "B", "c": "C"}, nil
}

func (link) Absent() ([]string, bool) { return nil, false }

func (link) Relays(string) bool { return true }

func (l link) Call(_ context.Context, node string, m purge.Message) (purge.Message, error) {
	l.mu.Lock()
	cut, log := l.cut == node || l.cut == l.self, l.logs[node]
	l.mu.Unlock()
	if cut || log == nil {
		return purge.Message{}, errors.New("unreachable")
	}
	return log.Answer(m), nil
}

func (n *network) start(t *testing.T, id string) (_ *purge.Spreader, stop func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.logs[id] = purge.NewLog(func(p purge.Purge) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.applied[id] = append(n.applied[id], p.Tag)
	})
	s := purge.NewSpreader(n.logs[id], id, link{n, id})
	ctx, cancel := context.WithCancel(t.Context())
	go s.Run(ctx)
	go s.Compare(ctx)
	return s, func() {
		cancel()
		n.change(func() { delete(n.logs, id) })
	}
}

func (n *network) change(do func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	do()
}

func TestMissedPurges(t *testing.T) {
	for missed, want := range map[int][]string{2: {"first", "0", "1"}, 10_000: {"first", ""}} {
		synctest.Test(t, func(t *testing.T) {
			n := &network{logs: map[string]*purge.Log{}, applied: map[string][]string{}}
			a, stopA := n.start(t, "a")
			n.start(t, "b")
			n.start(t, "c")
			send := func(tag string, nodes int) purge.Receipt {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				return a.Purge(ctx, purge.Purge{Tag: tag}, func(r purge.Receipt) bool { return r.Nodes >= nodes })
			}
			if r := send("first", 3); r.Nodes != 3 || r.Of != 3 {
				t.Errorf("got %+v, want all nodes", r)
			}
			n.change(func() { n.cut = "c" })
			if r := send("0", 3); r.Nodes != 2 || r.Slowest != "B" || !slices.Equal(r.Missing, []string{"C"}) {
				t.Errorf("got %+v, want all but C", r)
			}
			for i := 1; i < missed; i++ {
				send(fmt.Sprint(i), 1+(i+1)/missed)
			}
			stopA()
			n.change(func() { n.cut = "" })
			time.Sleep(time.Minute)
			n.change(func() {
				got := n.applied["c"]
				// If b fell behind as well, it still has some early purges, which c applies before it empties its cache.
				if len(got) > 2 && slices.Contains(want, "") {
					got = []string{got[0], got[len(got)-1]}
				}
				if !slices.Equal(got, want) {
					t.Errorf("after %d missed purges: got %q, want %q", missed, got, want)
				}
			})
		})
	}
}

// A message has no further effect when it is repeated.
func FuzzAnswer(f *testing.F) {
	f.Add(`{"heads":{"a":{"seq":3,"at":"2999-01-01T00:00:00Z"}},"complete":true,"records":[{"origin":"a","seq":1,"url":"/a"}]}`)
	f.Add(`{"heads":{"a":{"seq":3,"at":"2999-01-01T00:00:00Z"}},"complete":true,"records":[{"origin":"a","seq":4,"url":"/a"}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		var m purge.Message
		if json.Unmarshal([]byte(text), &m) != nil {
			return
		}
		applied := 0
		log := purge.NewLog(func(p purge.Purge) {
			if applied++; p != (purge.Purge{}) && p.Check() != nil {
				t.Errorf("applied %v", p)
			}
		})
		log.Answer(m)
		before := applied
		if log.Answer(m); applied != before {
			t.Errorf("applied %d more", applied-before)
		}
	})
}
