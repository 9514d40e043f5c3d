package httpcache

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/spec"
	"grapevine/gateway/trace"
	"grapevine/internal/base/notify"
)

var errCut = errors.New("cut off")

func TestFetchActsForItsFirstClient(t *testing.T) {
	summary := func(x *exchange.Exchange) string {
		return fmt.Sprintf("%v %v %v %v %v %v %v %p %v %v %v %p %v", x.Started.UnixNano(), x.CorrelationID, x.TraceID, x.Route, x.Cluster, x.Principal,
			x.Tenant, x.Identity, x.Realm, x.Table, x.OwnCluster, inflight.Of(x), x.Recording)
	}
	for _, open := range []bool{false, true} {
		withSite(t, open, spec.Cache{}, func(s *site) {
			v := s.request(":id: 7\n:principal: ann\n:tenant: t\n:identity\n:realm: provider")
			v.Started, v.TraceID = time.Now(), trace.ID{1}
			v.Route, v.Cluster = "r", "c"
			v.Table, v.OwnCluster = "table", "own"
			v.Recording = &trace.Recording{Spans: []trace.Span{{Name: "client"}}}
			budget := new(inflight.Budget)
			budget.SetLimit(1)
			budget.Attach(v.Exchange)
			events := ""
			v.Interim = func(status int, _ exchange.Fields) { events += fmt.Sprint(status) }
			v.OnReached = func(*exchange.Exchange) { events += "reached " }
			want, end := summary(v.Exchange), time.Now()
			v.start()
			time.Sleep(time.Second)
			s.answerWith(func(x *exchange.Exchange) {
				s.equal("the copy", summary(x), want)
				x.MarkReached()
				x.Interim(103, nil)
				attempt := trace.Span{Name: "attempt", End: end}
				if open {
					attempt.End, end = time.Time{}, time.Now()
				}
				x.Recording.Spans = append(x.Recording.Spans, attempt)
				setHead(x, public, 0)
			})
			s.equal("events and attempts", fmt.Sprintf("%s %d %s", events, v.Attempts, v.Destination), "reached 103 1 d")
			s.equal("spans", len(v.Recording.Spans), 2)
			s.equal("the attempt has its end", v.Recording.Spans[1].End.Equal(end), true)
		})
	}
}

func TestFetchEndsWithItsLastClient(t *testing.T) {
	withSite(t, "all leave", spec.Cache{}, func(s *site) {
		first, second := s.get(""), s.get("")
		for i, v := range []*visit{first, second} {
			v.leave()
			s.wantPending(1 - i)
			s.equal("reason", v.Reason, "client_gone")
			v.want("0  [] miss")
		}
		s.equal("note", s.whyNot(""), "")
	})
	withSite(t, "one stays", spec.Cache{}, func(s *site) {
		first := s.request("")
		first.Interim = func(int, exchange.Fields) { t.Error("an interim response after the exchange") }
		first.OnReached = func(*exchange.Exchange) { t.Error("reached after the exchange") }
		first.start()
		second := s.get("")
		first.finish()
		s.answerWith(func(x *exchange.Exchange) {
			x.MarkReached()
			x.Interim(103, nil)
			setHead(x, fresh, 0)
		})
		second.want("200  [fwd=miss; collapsed] collapsed")
	})
	withSite(t, "reached just before", spec.Cache{}, func(s *site) {
		v := s.get("")
		s.answerWith(func(x *exchange.Exchange) {
			x.Interim(103, nil)
			<-x.Context().Done()
			time.Sleep(time.Second)
			x.Reached = true
		})
		v.leave()
		<-v.served
		s.equal("reached", v.Reached, true)
	})
	withSite(t, "waits for the whole", spec.Cache{}, func(s *site) {
		s.load("", covered, "old")
		time.Sleep(time.Minute)
		v := s.get("")
		s.stream(fresh, 3)
		v.leave()
		<-v.served
		s.equal("reason", v.Reason, "client_gone")
		v.want("0  [] miss")
	})
}

type fakeCanceler struct{ owner any }

func (l *fakeCanceler) Hold(owner any, _ netip.Addr) { l.owner = owner }
func (*fakeCanceler) Cut()                           {}
func (*fakeCanceler) Aborted() bool                  { return true }

func TestGatewayCanAbortAWaitingRequest(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		v, canceler := s.request(""), new(fakeCanceler)
		v.Canceler = canceler
		v.start().leave()
		<-v.served
		s.equal("owner", canceler.owner, s.cluster.OwnerOf(v.Exchange))
		s.equal("reason", v.Reason, "")
	})
}

// places is a limit of waiting requests.
type places chan struct{}

func (p places) BeginWait() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

func (p places) EndWait() { <-p }

func TestClientsCountAsWaitingWhileTheirFetchWaits(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		limit := make(places, 2)
		get := func() *visit {
			v := s.request("")
			v.WaitLimit = limit
			return v.start()
		}
		want := func(n int) {
			t.Helper()
			synctest.Wait()
			s.equal("waiting", len(limit), n)
		}
		first, second := get(), get()
		want(0)
		fetch := s.pending()[0].x
		s.equal("the fetch may wait", fetch.BeginWait(), true)
		want(2)
		refused := get()
		s.equal("beyond the limit", fmt.Sprint(refused.Response.Status, refused.Reason), "503queue_full")
		second.leave()
		want(1)
		fetch.EndWait()
		want(0)
		s.answer(fresh, "x")
		first.want("200 x [fwd=miss; stored] miss")
	})
}

func TestStaleResponseCoversEachKindOfFailure(t *testing.T) {
	for name, c := range map[string]struct {
		reply         func(*exchange.Exchange)
		first, second string
	}{
		"502":     {func(x *exchange.Exchange) { setHead(x, "502\nCache-Control: max-age=9", 0) }, "fwd=stale; fwd-status=502", "fwd=stale; fwd-status=502; collapsed"},
		"timeout": {func(x *exchange.Exchange) { setHead(x, "504\n:reason: timeout", 0) }, "fwd=stale", "fwd=stale; collapsed"},
		"nothing": {func(x *exchange.Exchange) { x.Attempts = 1 }, "fwd=stale", "fwd=stale; collapsed"},
		"refused": {failure.Internal, "hit", "hit"},
	} {
		withSite(t, name, spec.Cache{}, func(s *site) {
			s.load("", covered, "old")
			time.Sleep(time.Minute)
			first, second := s.get(""), s.get("")
			s.equal("the fetch has ended", s.answerWith(c.reply).finished, true)
			first.want("200 old [" + c.first + "; ttl=-1; detail=stale-if-error] stale")
			second.want("200 old [" + c.second + "; ttl=-1; detail=stale-if-error] stale")
		})
	}
}

func TestOnlyAnAnswerOfTheBackendEndsAStaleResponse(t *testing.T) {
	for head, want := range map[string]string{"500": "old", "501": "", "505": "", "404": "", "429\n:reason: limited": "old", fresh: "new", fresh + "\nVary: A": "new"} {
		withSite(t, head, spec.Cache{}, func(s *site) {
			s.load("", covered, "old")
			time.Sleep(time.Minute)
			s.load("", head, "new")
			s.equal("stored", s.stored(""), want)
		})
	}
}

func TestPanicInAFetchIsAnInternalError(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		v := s.request("")
		v.Recording = &trace.Recording{Spans: make([]trace.Span, 1)}
		v.start()
		s.answerWith(func(*exchange.Exchange) { panic("on purpose") })
		s.equal("response", fmt.Sprint(v.Response.Status, v.Reason, ": ", v.Detail), "500internal_error: The gateway could not serve the request.")
		s.equal("cause", v.Cause, errPanicked)
		s.equal("note", s.whyNot(""), "the request failed with internal_error")
	})
}

// timedBody reports how long a read may wait.
type timedBody struct{ io.ReadCloser }

func (timedBody) ReadWithin(p []byte, d time.Duration) (int, error) { return copy(p, d.String()), nil }

func TestResponseThatIsNotStoredBelongsToItsClient(t *testing.T) {
	withSite(t, "reads and ends", spec.Cache{}, func(s *site) {
		v := s.get("")
		fetch := s.answerWith(func(x *exchange.Exchange) {
			setHead(x, private, -1)
			x.Response.Body = timedBody{io.NopCloser(strings.NewReader("plain"))}
		})
		p := make([]byte, 9)
		n, _ := v.Response.Body.(*client).ReadWithin(p, time.Second)
		s.equal("with and without a limit", string(p[:n])+v.read(9), "1splain")
		s.equal("ended early", fetch.finished, false)
		v.BytesOut, v.BodyErr = 7, errCut
		v.Finish(errCut)
		synctest.Wait()
		s.equal("end", fmt.Sprint(fetch.err, fetch.x.BodyErr, fetch.x.BytesOut), "cut off cut off 7")
	})
	withSite(t, "leaves", spec.Cache{}, func(s *site) {
		v := s.get("")
		body := s.stream(private, -1)
		v.leave()
		synctest.Wait()
		s.equal("the fetch", body.x.Context().Err(), context.Canceled)
	})
	const date = "Sat, 01 Jan 2000 00:00:00 GMT"
	for _, c := range []struct{ request, head, want string }{
		{`If-None-Match: "a"`, private + "\nETag: \"a\"", "304 "},
		{`If-None-Match: "b"`, private + "\nETag: \"a\"", "200 x"},
		{`If-None-Match: "a"`, "404\nCache-Control: private\nETag: \"a\"", "404 x"},
		{"If-Modified-Since: " + date, private + "\nLast-Modified: " + date, "304 "},
		{"If-Modified-Since: " + date, private + "\nDate: " + date, "200 x"},
		{"", "304", "304 x"},
	} {
		withSite(t, c, spec.Cache{}, func(s *site) {
			v := s.get(c.request)
			s.equal("conditions at the backend", len(s.answer(c.head, "x").x.Request.Fields), 0)
			s.equal("response", fmt.Sprint(v.Response.Status, " ", v.read(9)), c.want)
		})
	}
}

func TestValidationRenewsOnlyTheSameResponse(t *testing.T) {
	const first, second = "\nLast-Modified: Fri, 31 Dec 1999 22:00:00 GMT", "\nLast-Modified: Fri, 31 Dec 1999 23:00:00 GMT"
	for _, c := range []struct {
		stored, answer string
		conditions     int
		renews         bool
	}{
		{tagged, "", 1, true},
		{tagged, first, 1, true},
		{tagged + first, second + "\nETag: W/\"a\"", 2, true},
		{fresh + first, first, 1, true},
		{fresh + first, "", 1, true},
		{fresh + first, second, 1, false},
		{tagged, "\nETag: \"b\"", 1, false},
	} {
		withSite(t, c, spec.Cache{}, func(s *site) {
			s.load("", c.stored+"\n:phrase: Fine", "old")
			time.Sleep(time.Minute)
			v := s.get("")
			fetch := s.answer("304\n:from: e"+c.answer, "")
			s.equal("conditions", len(fetch.x.Request.Fields), c.conditions)
			s.equal("the fetch has ended", fetch.finished, true)
			if c.renews {
				s.equal("length, phrase and origin", fmt.Sprintf("%d %s %s", v.Response.ContentLength, v.Response.Phrase(), v.Response.StoredFrom), "3 Fine d")
				v.want("200 old [fwd=stale; fwd-status=304; stored] revalidated")
				s.get("").want("200 old [hit; ttl=60] hit")
				return
			}
			s.equal("retries", s.retries, 1)
			s.equal("conditions of the second request", len(s.answer(fresh, "new").x.Request.Fields), 0)
			v.want("200 new [fwd=stale; fwd-status=200; stored] miss")
		})
	}
}

type slowHook struct{}

func (slowHook) Finished(*exchange.Exchange, error) { time.Sleep(time.Second) }

func TestValidationForSeveralClients(t *testing.T) {
	validate := func(name string, test func(s *site, first, second *visit)) {
		withSite(t, name, spec.Cache{}, func(s *site) {
			s.load("", tagged, "old")
			time.Sleep(time.Minute)
			test(s, s.get(""), s.get("Range: bytes=0-0"))
		})
	}
	validate("confirmed", func(s *site, _, second *visit) {
		s.answer("304", "")
		second.want("206 o [fwd=stale; fwd-status=304; collapsed] collapsed")
	})
	validate("replaced", func(s *site, first, second *visit) {
		body := s.stream(fresh, 3)
		s.equal("who has a head", fmt.Sprint(notify.IsClosed(first.served), notify.IsClosed(second.served)), "true false")
		body.send("new")
		body.end(io.EOF)
		second.want("206 n [fwd=stale; fwd-status=200; collapsed] collapsed")
	})
	validate("contradicted", func(s *site, _, _ *visit) {
		s.pending()[0].x.OnFinish(slowHook{})
		s.answer("304\nETag: \"b\"", "")
		s.wantPending(0) // the first request still counts for the cluster's limits
		time.Sleep(time.Second)
		s.wantPending(2) // the range is forwarded as it is
		s.equal("retries", s.retries, 1)
	})
	validate("private now", func(s *site, first, _ *visit) {
		s.answer("304\nCache-Control: private", "")
		first.want("200 old [fwd=stale; fwd-status=304] revalidated")
		s.wantPending(1)
		s.equal("note", s.whyNot(""), "it has Cache-Control: private")
	})
	validate("purged meanwhile", func(s *site, first, _ *visit) {
		s.cache.Purge(purge.Purge{})
		s.answer("304", "")
		first.want("200 old [fwd=stale; fwd-status=304] revalidated")
		s.equal("stored", s.stored(""), "")
	})
	validate("replaced meanwhile", func(s *site, _, _ *visit) {
		s.get("Cookie: a=b")
		s.answer(fresh, "new")
		s.answer("304", "")
		s.equal("stored", s.stored(""), "new")
	})
	validate("contradicted after a replacement", func(s *site, first, second *visit) {
		second.finish()
		s.get("Cookie: a=b")
		slices.Reverse(s.calls) // the later request is answered first
		s.answer("200\nCache-Control: public, no-cache\nETag: \"c\"", "new")
		s.answer("304\nETag: \"b\"", "")
		s.equal("conditions of the second request", len(s.answer("304", "").x.Request.Fields), 0)
		s.equal("status", first.Response.Status, 304)
	})
	validate("other Vary", func(s *site, _, _ *visit) {
		s.answer("304\nVary: A", "")
		s.equal("by variant", s.stored("")+","+s.stored("A: 1"), "old,")
	})
}

func TestContradictionKeepsAFreshResponseInAnotherCoding(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		const vary = "\nVary: Accept-Encoding"
		s.load("Accept-Encoding: gzip, br", tagged+"\nContent-Encoding: br", "br")
		time.Sleep(time.Minute)
		v := s.get("Accept-Encoding: gzip, br")
		s.get("Accept-Encoding: gzip\nCookie: a=b")
		slices.Reverse(s.calls) // the later request is answered first
		s.answer(tagged+vary, "plain")
		s.answer("304\nETag: \"b\"", "")
		v.want("200 plain [hit; ttl=60] hit")
	})
}

func TestRefreshesAreLimitedAndRepeatedAfterAFailure(t *testing.T) {
	withSite(t, "", spec.Cache{StaleWhileRevalidate: spec.Duration(time.Hour)}, func(s *site) {
		for i := range 257 {
			s.load(fmt.Sprint("/", i), public, "old")
		}
		time.Sleep(time.Minute)
		s.get("/0")
		s.get("/0\nCookie: a=b")
		s.wantPending(1)
		for i := range 257 {
			s.get(fmt.Sprint("/", i))
		}
		s.wantPending(256)
		s.equal("the failed fetch has ended", s.answer("503", "").finished, true)
		s.get("/0")
		s.wantPending(256)
		s.equal("retries", s.retries, 0)
	})
}

func TestClientsJoinWhileTheBodyOfTheirVariantArrives(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		first := s.get("A: 1")
		body := s.stream(fresh+"\nVary: A", 2)
		body.send("a")
		first.finish()
		late, known := s.get("A: 1"), s.get("A: 1\nIf-None-Match: *")
		s.wantPending(0)
		s.equal("the part that has arrived", late.read(1), "a")
		s.get("A: 2")
		s.wantPending(1)
		body.send("b")
		body.end(io.EOF)
		s.equal("length", late.Response.ContentLength, int64(2))
		late.want("200 b [fwd=miss; collapsed] collapsed")
		known.want("304  [fwd=miss; collapsed] collapsed")
	})
}

func TestClosedCacheFetchesNothing(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		s.cache.Close()
		s.get("").want("0  [] miss")
		s.equal("note", s.whyNot(""), "the request failed with client_gone")
	})
}

func TestFailureIsStoredOnlyWithALifetime(t *testing.T) {
	withSite(t, "", spec.Cache{}, func(s *site) {
		s.load("", "503", "down")
		s.equal("note", s.whyNot(""), "the backend failed")
		v := s.get("")
		s.get("")
		s.wantPending(1)
		s.answer("503\nCache-Control: max-age=60", "down")
		v.want("503 down [fwd=miss; stored] miss")
		s.get("").want("503 down [hit; ttl=60] hit")
	})
}

func TestReplacementEndsTheExpiredResponsesInOtherCodings(t *testing.T) {
	const both, gzip = "Accept-Encoding: gzip, br", "Accept-Encoding: gzip"
	withSite(t, "", spec.Cache{}, func(s *site) {
		s.load(gzip, covered+"\nContent-Encoding: gzip", "gzip")
		time.Sleep(time.Minute)
		s.load(both+"\nX-User: ann", covered+"\nCache-Control: public\nContent-Encoding: br", "br")
		time.Sleep(time.Minute)
		s.get(gzip + "\nCookie: a=b")
		s.get(both)
		slices.Reverse(s.calls) // the later request is answered first
		s.answer(covered+"\nAge: 60\nContent-Encoding: br", "new")
		s.answer("304", "")
		s.equal("stored", s.stored(both)+","+s.stored(gzip), "new,")
	})
}
