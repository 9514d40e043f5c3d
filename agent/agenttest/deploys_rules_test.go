package agenttest_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	"grapevine/agent/agenttest"
	"grapevine/internal/testing/exempt"
)

var (
	deployExemptions exempt.Set

	exemptRivalInMaintenance = deployExemptions.Add("rival in maintenance", "a maintenance doesn't cover the requests that another service wins")
	exemptDroppedPath        = deployExemptions.Add("dropped path", "the hosts and paths that a new winner of the election lacks or loses are no longer the service's")
	exemptPartlyHidden       = deployExemptions.Add("partly hidden", "a service that loses one host to a rival still serves its others")
)

// shopRequest is a request without a token to one node.
type shopRequest struct {
	node       *agenttest.Simulated
	host, path string
}

const refusedCaller = "401"

// ask returns the body of the response, or the code of the gateway's error. It returns "" if ctx has ended the request.
func (q shopRequest) ask(ctx context.Context) string {
	defer func() {
		if cause := recover(); cause != nil && (cause != http.ErrAbortHandler || ctx.Err() == nil) {
			panic(cause)
		}
	}()
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(ctx, "GET", q.path, nil)
	r.Host = q.host
	q.node.Gateway.ServeHTTP(w, r)
	var problem struct{ Title string }
	switch {
	case w.Code == 401:
		return refusedCaller
	case json.Unmarshal(w.Body.Bytes(), &problem) == nil:
		return problem.Title
	}
	return w.Body.String()
}

func (d *deploys) answers() map[shopRequest]string {
	answers := map[shopRequest]string{}
	for _, n := range d.Nodes {
		for _, q := range []shopRequest{{n, "a.test", "/shop/x"}, {n, "a.test", "/shop/new/x"}, {n, "v2.test", "/shop/new/x"}, {n, "v3.test", "/shop/x"}} {
			answers[q] = d.ask(q)
		}
	}
	return answers
}

func (v *shopVersion) matches(q shopRequest) bool {
	return v != nil && slices.Contains(v.Hosts, q.host) && strings.HasPrefix(q.path, strings.TrimSuffix(v.Path, "{**r}"))
}

func (v *shopVersion) sameRoute(other *shopVersion) bool {
	return slices.Equal(v.Hosts, other.Hosts) && v.Path == other.Path && v.Remove == other.Remove && v.RequireAuth == other.RequireAuth
}

func (i *shopInstance) isActive() bool { return !i.Unready && i.Status != "draining" }

func (i *shopInstance) isHealthy() bool {
	return i.isActive() && i.Status == "" && i.Weight > 0 && !i.refuses
}

func (d *deploys) has(holds func(*shopInstance) bool) bool {
	return slices.ContainsFunc(d.instances, holds)
}

// elected returns the winner of the election, or nil.
func (d *deploys) elected() (best *shopVersion) {
	for _, i := range d.instances {
		votes := !i.Unready && (i.isActive() || !d.has((*shopInstance).isActive))
		if votes && (best == nil || i.Version > best.Version) {
			best = i.shopVersion
		}
	}
	return best
}

// loses reports whether the rival comes before a definition for a request.
func (d *deploys) loses(v *shopVersion, q shopRequest) bool {
	return d.rival == "able/1" && q.host == "a.test" && v.Path == "/shop/{**r}"
}

// check takes the answers and the winner of the election before an action.
func (d *deploys) check(action string, before map[shopRequest]string, wasElected *shopVersion) {
	elected := d.elected()
	// Only a new definition may replace the one that a maintenance keeps.
	isBeaten := d.kept != nil && d.beaten[elected]
	if d.maintained && elected != nil && !isBeaten && (d.kept != nil || d.has((*shopInstance).isActive)) {
		d.kept, d.beaten = elected, map[*shopVersion]bool{}
		for _, i := range d.instances {
			d.beaten[i.shopVersion] = d.beaten[i.shopVersion] || (!i.Unready && i.shopVersion != elected)
		}
	}
	// A definition that wins against active instances is a deploy.
	if isBeaten && d.has(func(i *shopInstance) bool { return i.isActive() && !d.beaten[i.shopVersion] }) {
		d.beaten = nil
		d.check(action, before, wasElected)
		return
	}
	for q, got := range d.answers() {
		fail := func(rule string) {
			d.t.Fatalf("%s: %s%s on %s has the answer %q, and had %q\n%s", rule, q.host, q.path, q.node.Name, got, before[q], d)
		}
		if d.kept.matches(q) && got != "maintenance" && got != refusedCaller && !exemptRivalInMaintenance.If(d.loses(d.kept, q)) {
			fail("a service in maintenance must give that answer")
		}
		if d.kept.matches(q) && d.kept.RequireAuth && got != refusedCaller && !exemptRivalInMaintenance.If(d.loses(d.kept, q)) {
			fail("a maintenance must keep the access rules")
		}
		if want := d.mustServe(elected, q); want != "" && !strings.HasPrefix(got, want) {
			fail("a healthy instance could serve the request")
		}
		if d.has(func(i *shopInstance) bool { return i.id == got && !d.mayServe(i, elected, q) }) {
			fail("the instance must not get the request")
		}
		isCause := action == "drain" || (action == "maintenance" && d.maintained)
		admitted := got == "site" || got == "file" || strings.Contains(got, "/")
		isOpened := isCause && wasElected.matches(q) && wasElected.RequireAuth && before[q] == refusedCaller && admitted
		if isOpened && !exemptDroppedPath.If(!elected.matches(q) || d.loses(elected, q)) {
			fail("a refused request must not be admitted")
		}
	}
	for _, n := range d.Nodes {
		d.checkState(shopRequest{n, "a.test", "/shop/new/x"}, elected)
	}
}

// mustServe returns how the answer to a request begins if a healthy instance could serve it, and otherwise "".
func (d *deploys) mustServe(elected *shopVersion, q shopRequest) string {
	if d.maintained || !elected.matches(q) || d.loses(elected, q) {
		return ""
	}
	able := func(i *shopInstance) bool {
		return i.isHealthy() && i.matches(q) && i.Remove == elected.Remove && (elected.RequireAuth || !i.RequireAuth)
	}
	switch {
	case !d.has(able):
		return ""
	case elected.RequireAuth, d.has(func(i *shopInstance) bool { return i.RequireAuth && !i.Unready && i.Version > elected.Version }): // it drains
		return refusedCaller
	}
	return "shop/"
}

func (d *deploys) mayServe(i *shopInstance, elected *shopVersion, q shopRequest) bool {
	switch {
	case i.Unready || i.RequireAuth || !i.matches(q):
		return false
	case !elected.matches(q): // only its own definition counts
		return true
	case elected.RequireAuth || i.Remove != elected.Remove:
		return false
	}
	return i.shopVersion == elected || !d.has(func(other *shopInstance) bool { return other.shopVersion == elected && other.isHealthy() })
}

// checkState compares a node's report with the answer to a request that all definitions match.
func (d *deploys) checkState(q shopRequest, elected *shopVersion) {
	var got string
	for range 6 { // enough to notice that connections are refused
		got = d.ask(q)
	}
	s, _ := q.node.Gateway.Table().Service("shop")
	byHealthy := d.has(func(i *shopInstance) bool { return i.id == got && i.isHealthy() })
	isLost := elected != nil && d.loses(elected, q)
	agrees := false
	switch s.State {
	case "serving":
		agrees = strings.HasPrefix(got, "shop/") || got == refusedCaller || exemptPartlyHidden.If(isLost && len(elected.Hosts) > 1)
	case "maintenance":
		agrees = d.maintained && (got == "maintenance" || got == refusedCaller || got == "able/1")
	case "hidden":
		agrees = got == "able/1"
	case "down":
		agrees = !byHealthy && got != "maintenance"
	case "stopped":
		agrees = !d.has((*shopInstance).isActive) && got != "maintenance"
	case "":
		agrees = len(d.instances) == 0 && (got == "site" || got == "file" || got == d.rival)
	}
	if !agrees {
		d.t.Fatalf("%s reports %+v, but clients get %q\n%s", q.node.Name, s, got, d)
	}
}
