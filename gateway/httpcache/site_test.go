package httpcache

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/notify"
)

// Heads of responses, with the status in the first line.
const (
	fresh   = "200\nCache-Control: max-age=60"
	public  = "200\nCache-Control: public, max-age=60"
	private = "200\nCache-Control: private"
	tagged  = fresh + "\nETag: \"a\""
	covered = fresh + ", stale-if-error=600\nETag: \"a\""
)

// site is a route in a cache of 1 MiB. Its backend holds each request until the test answers it.
type site struct {
	*Policy
	t       *testing.T
	cluster *upstream.Cluster
	visits  []*visit

	mu      sync.Mutex // guards the fields below
	calls   []*call
	retries int
}

// call is a request at the backend.
type call struct {
	x                  *exchange.Exchange
	reply              chan func(*exchange.Exchange)
	answered, finished bool
	err                error
}

func (c *call) Finished(_ *exchange.Exchange, err error) { c.finished, c.err = true, err }

// withSite runs a test in fake time, and then checks that the cache has released all that its requests held.
func withSite(t *testing.T, name any, settings spec.Cache, test func(s *site)) {
	t.Run(fmt.Sprintf("%.150s", fmt.Sprint(name)), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := New(1<<20, slog.New(slog.DiscardHandler))
			s := &site{t: t, Policy: &Policy{cache: c}, cluster: &upstream.Cluster{Planned: &plan.Cluster{Policy: new(spec.Cluster)}}}
			s.configure(settings, Route{})
			defer s.close()
			test(s)
		})
	})
}

func (s *site) configure(settings spec.Cache, r Route) {
	r.ID = "r"
	r.Send = s.receive
	r.Cluster = func(*exchange.Exchange) *upstream.Cluster { return s.cluster }
	r.IdentityHeaders = identity.NewNames("Authorization", "X-API-Key", "X-User")
	r.CredentialHeaders = identity.NewNames("Authorization", "X-API-Key", "DPoP")
	r.RemovesFields = true
	s.Policy = s.cache.NewPolicy(&settings, r, nil)
}

func (s *site) close() {
	for _, v := range s.visits {
		v.finish()
	}
	c := s.cache
	c.Close()
	open := slices.ContainsFunc(s.calls, func(c *call) bool { return !c.finished })
	s.equal("open calls, fetches, slots, refreshes, reserved and held bytes",
		fmt.Sprint(open, len(c.fetches), len(c.joinable), c.refreshing, c.filling.Load(), c.pinned.Load()), "false 0 0 0 0 0")
}

func (s *site) equal(what string, got, want any) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("%s: got %.300q, want %.300q", what, fmt.Sprint(got), fmt.Sprint(want))
	}
}

func (s *site) receive(x *exchange.Exchange) {
	c := &call{x: x, reply: make(chan func(*exchange.Exchange))}
	x.OnFinish(c)
	s.mu.Lock()
	s.calls = append(s.calls, c)
	s.mu.Unlock()
	select {
	case reply := <-c.reply:
		reply(x)
	case <-x.Context().Done():
	}
}

// pending returns the requests that wait at the backend.
func (s *site) pending() []*call {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.calls), func(c *call) bool { return c.answered || c.x.Context().Err() != nil })
}

func (s *site) wantPending(n int) {
	s.t.Helper()
	s.equal("requests at the backend", len(s.pending()), n)
}

// answerWith lets the backend handle the oldest pending request.
func (s *site) answerWith(reply func(*exchange.Exchange)) *call {
	s.t.Helper()
	pending := s.pending()
	if len(pending) == 0 {
		s.t.Fatal("the backend has no request")
	}
	pending[0].answered = true
	pending[0].reply <- reply
	synctest.Wait()
	return pending[0]
}

// setHead sets the head of a response. The lines :reason, :from, :phrase, :trailer and :length set what they name.
func setHead(x *exchange.Exchange, head string, length int) {
	status, lines, _ := strings.Cut(head, "\n")
	r := &x.Response
	r.Status, _ = strconv.Atoi(status)
	r.ContentLength = int64(length)
	x.Attempts, x.Destination = 1, "d"
	for _, f := range parseFields(lines) {
		switch string(f.Name) {
		case "":
		case ":reason":
			x.Reason = string(f.Value)
		case ":from":
			x.Destination = string(f.Value)
		case ":phrase":
			r.SetPhrase(f.Value)
		case ":trailer":
			r.Trailers.Add("X-Sum", f.Value)
		case ":length":
			r.ContentLength, _ = strconv.ParseInt(string(f.Value), 10, 64)
		default:
			r.Fields = append(r.Fields, f)
		}
	}
}

func (s *site) answer(head, body string) *call {
	s.t.Helper()
	return s.answerWith(func(x *exchange.Exchange) {
		setHead(x, head, len(body))
		if body != "" {
			x.Response.Body = io.NopCloser(strings.NewReader(body))
		}
	})
}

// feed is a body that the test sends part by part.
type feed struct {
	*call
	parts chan string
	rest  string
	last  error
}

// stream answers with a head alone.
func (s *site) stream(head string, length int) *feed {
	s.t.Helper()
	f := &feed{call: s.pending()[0], parts: make(chan string, 16)}
	s.answerWith(func(x *exchange.Exchange) {
		setHead(x, head, length)
		x.Response.Body = io.NopCloser(f)
	})
	return f
}

func (f *feed) Read(p []byte) (int, error) {
	if f.rest == "" {
		select {
		case f.rest = <-f.parts:
		case <-f.x.Context().Done():
			return 0, context.Canceled
		}
	}
	if f.rest == "" {
		return 0, f.last
	}
	n := copy(p, f.rest)
	f.rest = f.rest[n:]
	return n, nil
}

func (f *feed) send(part string) {
	f.parts <- part
	synctest.Wait()
}

func (f *feed) end(err error) {
	f.last = err
	f.send("")
}

// visit is the request of a client.
type visit struct {
	*exchange.Exchange
	s      *site
	leave  context.CancelFunc
	served chan struct{}
}

// request returns a GET of h.test/a after the steps of the route. A line is a target, a field, a field that a step
// adds (+Name) or removes (-Name), or a property of the exchange (:name).
func (s *site) request(lines string) *visit {
	ctx, cancel := context.WithCancel(context.Background())
	x := new(exchange.Exchange)
	x.Reset(ctx)
	own := map[string]string{}
	var changes exchange.Fields
	for _, f := range parseFields(lines) {
		switch name := string(f.Name); {
		case name == "":
		case name[0] == '/':
			own[":target"] = name
		case name[0] == ':':
			own[name] = string(f.Value)
		case name[0] == '+' || name[0] == '-':
			changes = append(changes, f)
		default:
			x.Request.Fields = append(x.Request.Fields, f)
		}
	}
	describe(x, own)
	x.OnRetry = func(*exchange.Exchange) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.retries++
	}
	s.RecordStep().Request(x)
	if filter := s.FilterStep().Request; filter != nil {
		s.equal("the filter lets the request pass", filter(x), true)
	}
	for _, f := range changes {
		if f.Name[0] == '+' {
			x.Request.Fields.Append(f.Name[1:], f.Value)
		} else {
			x.Request.Fields.Del(string(f.Name[1:]))
		}
	}
	v := &visit{Exchange: x, s: s, leave: cancel, served: make(chan struct{})}
	s.visits = append(s.visits, v)
	return v
}

func describe(x *exchange.Exchange, own map[string]string) {
	r := &x.Request
	x.OriginalTarget = []byte(cmp.Or(own[":target"], "/a"))
	x.OriginalHost = []byte(cmp.Or(own[":host"], "h.test"))
	x.Principal, x.Tenant = own[":principal"], own[":tenant"]
	x.Realm.Kind, x.CorrelationID = own[":realm"], own[":id"]
	r.Method = cmp.Or(own[":method"], "GET")
	r.Scheme = cmp.Or(own[":scheme"], "http")
	r.Target = []byte(cmp.Or(own[":forwarded"], string(x.OriginalTarget)))
	r.Authority = []byte(cmp.Or(own[":authority"], string(x.OriginalHost)))
	r.Listener, r.Upgrade = own[":listener"], own[":upgrade"]
	for name, value := range own {
		switch name {
		case ":token":
			x.QueryToken = []byte(value)
		case ":identity":
			x.Identity = new(exchange.Identity)
		case ":granted":
			x.Granted = new(exchange.Granted)
		case ":certificate":
			r.Certificate = &x509.Certificate{Raw: []byte(value)}
		case ":body":
			r.Body, r.ContentLength = strings.NewReader(value), int64(len(value))
		}
	}
}

// start returns when the request waits, or has a response.
func (v *visit) start() *visit {
	p := v.s.Policy
	go func() {
		defer close(v.served)
		p.Serve(v.Exchange)
	}()
	synctest.Wait()
	return v
}

func (s *site) get(lines string) *visit { return s.request(lines).start() }

func (v *visit) finish() {
	v.leave()
	synctest.Wait()
	v.Finish(nil)
	synctest.Wait()
}

// read returns up to n bytes of the body, followed by the error if there is one.
func (v *visit) read(n int64) string {
	if v.Response.Body == nil {
		return ""
	}
	body, err := io.ReadAll(io.LimitReader(v.Response.Body, n))
	if err != nil {
		return fmt.Sprintf("%s<%v>", body, err)
	}
	return string(body)
}

func (v *visit) field(name string) string { return string(v.Response.Fields.Joined(name)) }

func (v *visit) status() string { return strings.TrimPrefix(v.field("Cache-Status"), "grapevine; ") }

// want checks the status, the rest of the body, Cache-Status and the result for logs. It ends the exchange.
func (v *visit) want(want string) {
	v.s.t.Helper()
	got := "waits"
	if notify.IsClosed(v.served) {
		got = fmt.Sprintf("%d %s [%s] %s", v.Response.Status, v.read(1<<20), v.status(), v.CacheResult())
	}
	v.s.equal("response", got, want)
	v.finish()
}

// load lets a request fetch a response.
func (s *site) load(lines, head, body string) {
	s.t.Helper()
	v := s.get(lines)
	s.answer(head, body)
	v.read(1 << 20)
	v.finish()
}

// explain returns the note of a dry run, and the body if the backend is not needed.
func (s *site) explain(lines string, failing bool) string {
	v := s.request(lines)
	defer v.finish()
	v.DryRun = &exchange.DryRun{Steps: make([]exchange.StepReport, 1)}
	if s.Explain(v.Exchange, failing) {
		return v.DryRun.Steps[0].Note + " => " + v.read(20)
	}
	return v.DryRun.Steps[0].Note
}

// stored returns the beginning of the stored body for a request, or "" if it would need the backend even if that failed.
func (s *site) stored(lines string) string {
	_, body, _ := strings.Cut(s.explain(lines, true), " => ")
	return body
}

// whyNot returns why the last response for a request was not stored, or "".
func (s *site) whyNot(lines string) string {
	_, why, _ := strings.Cut(s.explain(lines, false), "not stored because ")
	return why
}
