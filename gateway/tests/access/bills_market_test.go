package access_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/limit/usage"
	"grapevine/internal/testing/testutil"
)

// market is a gateway with the callers ann and bob, and with backends that record what they have seen.
type market struct {
	*gatewaytest.Announcer
	t           *testing.T
	now         time.Time // stands still
	decider     string
	issuer      string
	web         *logintest.Provider
	backends    map[string]string            // by protocol
	credentials map[string]map[string]string // header lines, by their kind and the caller
	purchases   sync.Map                     // by id
}

// purchase is a request, and what has become of it.
type purchase struct {
	id, method, host, path string
	credential             string
	account                string // the name for which the quota counts it

	conn      net.Conn
	atBackend atomic.Bool
	held      chan struct{} // closed when the backend holds it
	responded chan struct{} // closed when the client has read what it wants; status, reason and broken are then set
	finished  chan struct{} // closed when the gateway has finished it; outcome is then set
	status    int
	reason    string // the code of an error of the gateway
	broken    bool
	left      bool
	outcome   exchange.Outcome
}

func startMarket(t *testing.T) *market {
	m := &market{t: t, now: time.Now(), decider: gatewaytest.StartAuthService(t).URL}
	m.backends = map[string]string{"http": gatewaytest.Serve(t, m.serve), "h2c": gatewaytest.ServeHTTP2(t, m.serve)}
	issuer := jwttest.New("")
	issuer.URL = gatewaytest.Serve(t, issuer.ServeHTTP)
	var web *logintest.Provider
	web = logintest.New(t, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { web.ServeHTTP(w, r) }))
	m.web = web
	web.SetLife(24 * time.Hour)
	options := gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}, Now: func() time.Time { return m.now }}
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), options, func(g *gateway.Gateway) { g.Use(m.track) })
	m.Announcer = gatewaytest.AnnounceTo(t, f)
	f.Gateway.SetSessionKeys([][32]byte{{1}})
	f.Put("gateway/secrets/web", fmt.Sprintf(`{"value":%q}`, logintest.ClientSecret))
	m.issuer = issuer.URL
	f.Put("gateway/config/auth", m.auth(false, ""))
	f.Put("gateway/config/timeouts", `{"timeout":"1h"}`)
	f.Put("gateway/config/tenancy", `{"resolvers":["host"]}`)
	f.Put("gateway/clusters/sink", fmt.Sprintf(`{"destinations":{"a":%q}}`, gatewaytest.Backend(t, "sink")))
	f.Put("gateway/routes/login", `{"path":"/login","respond":{},"auth":{"provider":"web","login":true}}`)
	m.credentials = map[string]map[string]string{"key": {}, "token": {}, "session": {}, "service": {}, "both": {}}
	for _, name := range []string{"ann", "bob"} {
		m.credentials["key"][name] = "X-API-Key: " + name
		m.credentials["token"][name] = "Authorization: Bearer " + issuer.Token(map[string]any{"aud": "shop", "sub": name, "exp": m.now.Add(24 * time.Hour).Unix()})
		m.credentials["service"][name] = "Cookie: user=" + name
		m.credentials["both"][name] = m.credentials["token"][name] + "\r\nCookie: user=staff-" + name
		web.SetUser(map[string]any{"sub": name})
		browser := gatewaytest.NewUser(t)
		browser.Open(f, "/login")
		m.credentials["session"][name] = "Cookie: "
		for _, cookie := range browser.Jar.Cookies(&url.URL{Scheme: "http", Host: f.Address}) {
			m.credentials["session"][name] += cookie.String() + "; "
		}
	}
	return m
}

// auth returns the value of gateway/config/auth. With required, routes without settings of their own need a token. Unless plan is
// empty, all tokens select it.
func (m *market) auth(required bool, plan string) string {
	more := map[bool]string{true: `,"mode":"required"`}[required]
	if plan != "" {
		more += fmt.Sprintf(`,"plans":{"claim":"aud","policies":{"shop":%q}}`, plan)
	}
	return fmt.Sprintf(`{"providers":{"main":{"authority":%q,"audience":"shop","requireHttpsMetadata":false%s},
		"web":{"authority":%q,"audience":"shop","requireHttpsMetadata":false,"login":{"clientId":"gateway","clientSecret":"secret:web","idleTimeout":"12h"}}}}`,
		m.issuer, more, m.web.Issuer)
}

// serve behaves as the path says.
func (m *market) serve(w http.ResponseWriter, r *http.Request) {
	found, _ := m.purchases.Load(r.Header.Get("X-Purchase"))
	p := found.(*purchase)
	if !p.atBackend.Swap(true) && strings.Contains(p.path, "/hold/") {
		close(p.held)
	}
	w.Header().Set("Cache-Control", "public, max-age=3600")
	begin := func() {
		w.Header().Set("Content-Type", "application/octet-stream")
		fmt.Fprint(w, strings.Repeat("begun", 2000))
		w.(http.Flusher).Flush()
	}
	switch segments := strings.Split(r.URL.Path, "/"); segments[len(segments)-2] {
	case "404":
		w.WriteHeader(404)
	case "500":
		w.Header().Del("Cache-Control")
		w.WriteHeader(500)
	case "reset":
		panic(http.ErrAbortHandler)
	case "broken":
		begin()
		panic(http.ErrAbortHandler)
	case "stream":
		begin()
		fallthrough
	case "hold":
		<-p.finished // the cache would read on without the client
		panic(http.ErrAbortHandler)
	}
}

func (m *market) track(next exchange.Handler) exchange.Handler {
	return exchange.HandlerFunc(func(x *exchange.Exchange) {
		if p, known := m.purchases.Load(string(x.Request.Fields.Get("X-Purchase"))); known {
			x.OnFinish(p.(*purchase))
		}
		next.Serve(x)
	})
}

// Finished implements exchange.Hook.
func (p *purchase) Finished(x *exchange.Exchange, err error) {
	p.outcome = x.Outcome(err)
	close(p.finished)
}

// begin sends a request.
func (m *market) begin(p *purchase) {
	p.held, p.responded, p.finished = make(chan struct{}), make(chan struct{}), make(chan struct{})
	m.purchases.Store(p.id, p)
	var err error
	if p.conn, err = net.Dial("tcp", m.Address); err != nil {
		m.t.Fatal(err)
	}
	head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nX-Purchase: %s\r\nAccept: application/json\r\n", p.method, p.path, p.host, p.id)
	if p.credential != "" {
		head += p.credential + "\r\n"
	}
	if p.method == "POST" {
		head += "Origin: http://" + p.host + "\r\nContent-Length: 4\r\n\r\nbody"
	} else {
		head += "\r\n"
	}
	fmt.Fprint(p.conn, head)
	go p.read()
}

func (p *purchase) read() {
	defer close(p.responded)
	response, err := http.ReadResponse(bufio.NewReader(p.conn), nil)
	if err != nil {
		p.broken = true
		return
	}
	p.status = response.StatusCode
	if strings.Contains(p.path, "/stream/") && p.status == 200 {
		return
	}
	body, err := io.ReadAll(response.Body)
	p.broken = err != nil
	if strings.Contains(response.Header.Get("Content-Type"), "problem+json") {
		_, rest, _ := strings.Cut(string(body), `"title":"`)
		p.reason, _, _ = strings.Cut(rest, `"`)
	}
}

func (p *purchase) hasResponse() bool {
	select {
	case <-p.responded:
		return true
	default:
		return false
	}
}

// awaitProgress waits until a request has its response, or is held by the backend.
func (m *market) awaitProgress(p *purchase) {
	select {
	case <-p.responded:
	case <-p.held:
	case <-time.After(gatewaytest.WaitTimeout):
		m.t.Fatalf("%s %s is stuck", p.id, p.path)
	}
}

// awaitQueued waits until a request has its response, or one waits in a cluster's queue.
func (m *market) awaitQueued(p *purchase, cluster string) {
	testutil.Eventually(m.t, "the wait of "+p.id, func() bool {
		return p.hasResponse() || m.MetricValue(m.t, `grapevine_queue_waiting{cluster="`+cluster+`"}`) == 1
	})
}

// leave closes the connection of a request, and waits until the gateway has finished it.
func (m *market) leave(p *purchase) {
	p.left = p.left || !p.hasResponse()
	p.conn.Close()
	testutil.Receive(m.t, "the end of the client of "+p.id, p.responded)
	testutil.Receive(m.t, "the end of "+p.id, p.finished)
}

// end waits for a response, or leaves while the backend holds the request.
func (m *market) end(p *purchase) {
	m.awaitProgress(p)
	m.leave(p)
}

// billed returns the counts of a policy, by the names of its callers.
func (m *market) billed(policy string) map[string]int64 {
	counts := map[string]int64{}
	for _, a := range m.Gateway.Usage().Quotas.Accounts(usage.PeriodAt(m.now, true), func(c usage.Caller) bool { return c.Policy == policy }) {
		if a.Used > 0 {
			counts[a.Name] += a.Used
		}
	}
	return counts
}
