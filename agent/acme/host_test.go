package acme

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestOrderOfChallenges(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		const plain, secure = "http-01", "tls-alpn-01"
		f.o.HTTPS = new(net.TCPAddr)
		h, other := f.add(shop, spec.OriginListed), f.add("other.test", spec.OriginListed)
		same(t, "at first", h.challenges(), []string{plain, secure})
		for i, step := range []struct {
			who       *host
			challenge string
			solved    bool
			first     string
		}{
			{other, plain, false, secure},
			{other, plain, true, plain},
			{h, plain, false, secure},
			{other, secure, true, secure},
			{h, secure, false, plain},
			{h, secure, true, secure},
		} {
			step.who.learn(step.challenge, step.solved)
			same(t, fmt.Sprint("step ", i), h.challenges()[0], step.first)
		}
	})
}

func TestOrdersThatAreNotSent(t *testing.T) {
	for _, test := range []struct {
		directory, name string
		origin          spec.HostOrigin
		want            string
	}{
		{"http://%zz", shop, spec.OriginListed, "invalid URL"},
		{"http://ca.test", shop, spec.OriginListed, "must be used with https"},
		{"http://ca.internal", "a.internal", spec.OriginListed, ""},
		{"https://ca.test", "a_b.test", spec.OriginTenant, "underscore"},
		{"https://ca.test", "a_b.test", spec.OriginListed, ""},
		{"", "a.internal", spec.OriginListed, "the name is not public"},
		{"", shop, spec.OriginTenant, ""},
	} {
		h := &host{term: &term{config: &Config{Directory: test.directory}}, name: test.name, origin: test.origin}
		wantError(t, h.check(), test.want)
	}
}

func TestErrorOfAnOrder(t *testing.T) {
	always := func(string, string) bool { return true }
	for name, test := range map[string]struct {
		arrange func(f *fixture, h *host)
		orders  int
		want    string
	}{
		"bad name":       {func(_ *fixture, h *host) { h.name = "a_b.test" }, 0, "underscore"},
		"refused":        {func(f *fixture, _ *host) { f.a.refusals["new "+shop] = refusal{status: 403, detail: "policy"} }, 1, "policy"},
		"both fail":      {func(f *fixture, _ *host) { f.a.fails = always }, 2, "the validation has failed"},
		"one is offered": {func(f *fixture, _ *host) { f.a.fails, f.a.offers = always, []string{"http-01"} }, 2, "the validation has failed"},
		"only the other": {func(f *fixture, _ *host) { f.a.fails, f.a.offers = always, []string{"tls-alpn-01"} }, 2, "the validation has failed"},
		"none":           {func(f *fixture, _ *host) { f.a.offers = []string{"dns-01"} }, 2, "no solvers available"},
		"expired":        {func(f *fixture, _ *host) { f.a.validity = -time.Hour }, 1, "check the clocks"},
		"no profiles":    {func(f *fixture, _ *host) { f.config.Profile = "shortlived" }, 0, "profile"},
		"accounts lost":  {func(f *fixture, _ *host) { f.a.forgot = 5 }, 2, "accountDoesNotExist"},
		"last validation": {func(f *fixture, h *host) {
			f.a.fails = always
			f.spend(h.failureBudget(), 4)
		}, 1, "the validation has failed"},
		"last order": {func(f *fixture, h *host) {
			f.a.fails, f.config.OrdersPerHour = always, 1
			f.spend(h.orderBudgets()[0], 2)
		}, 1, "the validation has failed"},
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			f.o.HTTPS = new(net.TCPAddr)
			h := f.add(shop, spec.OriginTenant)
			test.arrange(f, h)
			_, err := h.order(t.Context())
			wantError(t, err, test.want)
			same(t, "orders", f.a.countOrders(), test.orders)
		})
	}
}

func TestSuccessEndsAllTracesOfAFailure(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		f.a.validity = 15 * time.Minute
		h := f.add(shop, spec.OriginTenant)
		h.retry, h.paid = time.Hour, true
		f.putRecord(shop, record{})
		f.putPause(shop, -time.Second)
		wait := h.attempt(t.Context())
		same(t, "wait", wait.Round(time.Minute), 5*time.Minute)
		same(t, "retry and paid", []any{h.retry, h.paid}, []any{time.Duration(0), false})
		same(t, "keys", f.names(problemsPrefix)+f.names(pausesPrefix)+f.names(budgetsPrefix), allHosts)
		same(t, "challenge", f.HTTPAnswer(shop, "token0"), "")
		h.attempt(t.Context())
		same(t, "reports", len(f.l.states), 1)
	})
}

func TestRenewalNamesItsPredecessorOnlyIfThatIsSafe(t *testing.T) {
	for name, change := range map[string]func(h *host){
		"safe":            func(*host) {},
		"repeated":        func(h *host) { h.retry = time.Minute },
		"another account": func(h *host) { h.account = "other" },
		"no advice":       func(h *host) { h.advice = acme.RenewalInfo{} },
		"no certificate":  func(h *host) { h.pair = pair{} },
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			h := f.add(shop, spec.OriginListed)
			h.attempt(t.Context())
			h.untilDue(t.Context())
			change(h)
			h.attempt(t.Context())
			same(t, "replaces", f.a.orders[1].replaces != "", name == "safe")
		})
	}
}

func TestWaitAfterAFailure(t *testing.T) {
	failure := errors.New("refused")
	inTerm(t, "doubles", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginListed)
		for _, minutes := range []time.Duration{1, 2, 4, 8, 16, 32, 64, 128, 256, 360, 360} {
			same(t, "wait", h.afterFailure(t.Context(), failure), minutes*time.Minute)
		}
		same(t, "record", f.recordOf(shop), record{Problem: Problem{shop, "refused", in(0)}, Next: in(6 * time.Hour)})
		same(t, "pause", h.afterFailure(canceled(), &pause{Until: in(day)}), day)
		same(t, "stored pause", f.names(pausesPrefix), shop)
	})
	inTerm(t, "validations", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginListed)
		f.spend(h.failureBudget(), 3)
		same(t, "without a validation", h.afterFailure(t.Context(), failure), time.Minute)
		h.validation = validation{url: "challenge", requested: true}
		same(t, "with one", h.afterFailure(t.Context(), failure).Round(time.Minute), 21*time.Minute)
		same(t, "used", h.failureBudget().used(f.view()), 3)
	})
	inTerm(t, "interrupted", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginListed)
		h.afterFailure(canceled(), failure)
		same(t, "writes", f.writes.Count("acme:"), 0)
		h.beginChallenge(t.Context(), acme.Challenge{URL: "challenge"})
		h.afterFailure(canceled(), failure)
		same(t, "budgets and problems", f.names(budgetsPrefix)+f.names(problemsPrefix), "")
	})
	for origin, used := range map[spec.HostOrigin]float64{spec.OriginTenant: 1, spec.OriginListed: 0} {
		inTerm(t, "outage for "+string(origin), func(t *testing.T, f *fixture) {
			f.config.Directory = "https://fake.api.letsencrypt.org/dir"
			h := f.add(shop, origin)
			h.reserve()
			h.afterFailure(t.Context(), failure)
			h.afterFailure(t.Context(), failure)
			same(t, "orders", h.orderBudgets()[0].used(f.view()), used)
			same(t, "weekly budget", f.config.domainBudget(shop, in(0)).used(f.view()), 0)
		})
	}
}

func TestAdviceOfTheServer(t *testing.T) {
	window := func(start time.Duration) (info acme.RenewalInfo) {
		info.SuggestedWindow.Start, info.SuggestedWindow.End = in(start), in(start+day)
		info.SelectedTime = in(start)
		return info
	}
	inTerm(t, "interval", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginListed)
		h.advise(window(day), in(0))
		same(t, "without Retry-After", h.nextQuery, in(6*time.Hour))
		for asked, want := range map[time.Duration]time.Duration{time.Second: time.Minute, time.Hour: time.Hour, week: day} {
			info := window(day)
			info.SelectedTime, info.RetryAfter = in(day+asked), new(in(asked))
			h.advise(info, in(0))
			same(t, "with Retry-After", h.nextQuery, in(want))
			same(t, "the time in the same window", h.advice.SelectedTime, in(day))
		}
	})
	for name, test := range map[string]struct {
		otherCertificate bool
		advised, due     time.Duration
		queries          int
	}{
		"stored":              {false, day, day, 0},
		"later than a third":  {false, 80 * day, 60 * day, 0},
		"another certificate": {true, day, 60 * day, 1},
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			h, info := f.add(shop, spec.OriginListed), window(test.advised)
			info.UniqueIdentifier, _ = acme.ARIUniqueIdentifier(f.issue(shop, 0, 90*day).TLS.Leaf)
			if test.otherCertificate {
				info.UniqueIdentifier = "other"
			}
			issued, _ := json.Marshal(acme.Certificate{RenewalInfo: &info})
			described, _ := json.Marshal(metadata{IssuerData: issued})
			f.putFiles(h.key, map[kv.Key][]byte{".json": described})
			same(t, "due", h.untilDue(t.Context()), test.due)
			h.untilDue(t.Context())
			same(t, "queries", f.a.count("advice"), test.queries)
			f.issue(shop, -60*day, 30*day)
			f.l.commit(kv.Delete(h.key + ".json"))
			same(t, "the next certificate", h.untilDue(t.Context()), 0)
			same(t, "its advice", h.advice, acme.RenewalInfo{})
			same(t, "queries once it is due", f.a.count("advice"), test.queries)
		})
	}
	inTerm(t, "a server without advice", func(t *testing.T, f *fixture) {
		f.http = transportFunc(func(*http.Request) (*http.Response, error) {
			w := httptest.NewRecorder()
			w.Header().Set("Content-Type", "application/json")
			w.WriteString(`{"newOrder":"https://ca.test/new"}`)
			return w.Result(), nil
		})
		h := f.add(shop, spec.OriginListed)
		f.issue(shop, 0, 90*day)
		f.putFiles(h.key, map[kv.Key][]byte{".json": []byte(`{"issuer_data":{}}`)})
		same(t, "due", h.untilDue(t.Context()), 60*day)
		same(t, "warnings", f.logs.Count("WARN"), 0)
	})
	for retryAfter, want := range map[string]time.Duration{"": 6 * time.Hour, "86400": day} {
		inTerm(t, "refused "+retryAfter, func(t *testing.T, f *fixture) {
			h, leaf := f.add(shop, spec.OriginListed), f.issue(shop, 0, 90*day).TLS.Leaf
			f.a.refusals["advice"] = refusal{status: 403, retryAfter: retryAfter}
			h.query(t.Context(), leaf)
			same(t, "next query", time.Until(h.nextQuery).Round(time.Hour), want)
			same(t, "warnings", f.logs.Count("doesn't say when to renew"), 1)
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			h.query(ctx, leaf)
			same(t, "warnings after an interruption", f.logs.Count("doesn't say when to renew"), 1)
			same(t, "queries in progress", len(f.queries), 0)
		})
	}
}

func TestAccount(t *testing.T) {
	openAccount := func(f *fixture) (acme.Account, error) {
		client, transport := f.add(shop, spec.OriginListed).client()
		return f.openAccount(f.running, client.Client, transport, "")
	}
	inTerm(t, "padded key", func(t *testing.T, f *fixture) {
		f.config.Email = ""
		f.config.KeyID, f.config.MACKey = "id", "a2V5cw=="
		account, err := openAccount(f)
		wantError(t, err, "")
		same(t, "is bound", account.ExternalAccountBinding != nil, true)
	})
	inTerm(t, "address", func(t *testing.T, f *fixture) {
		users := kv.Key(serversPrefix + "/" + f.authority + "/users/")
		f.config.Email = ""
		same(t, "the first key", f.accountKey(f.view()), users+"default/default")
		f.config.Email = " Ops@example.com"
		f.config.KeyID, f.config.MACKey = "id", "a2V5"
		first, err := openAccount(f)
		wantError(t, err, "")
		same(t, "contact", first.Contact, []string{"mailto:ops@example.com"})
		same(t, "is bound", first.ExternalAccountBinding != nil, true)
		f.config.Email = ""
		same(t, "any stored key", f.accountKey(f.view()), users+"ops@example.com/ops")
		f.config.Email, f.config.MACKey = "new@example.com", "?"
		_, err = openAccount(f)
		wantError(t, err, "registering an account")
		same(t, "registrations", f.a.count("account"), 1)
	})
	inTerm(t, "pause", func(t *testing.T, f *fixture) {
		f.config.Email = ""
		f.a.refusals["account"] = refusal{status: 429, retryAfter: "60", times: 1}
		for range 2 {
			_, err := openAccount(f)
			wantError(t, err, "asks to wait")
		}
		pass(time.Minute)
		account, err := openAccount(f)
		wantError(t, err, "")
		same(t, "contact and binding", len(account.Contact)+len(account.ExternalAccountBinding), 0)
	})
}
