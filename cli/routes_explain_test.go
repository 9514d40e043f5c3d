package cli

import (
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/testutil"
)

func TestRoutesExplain(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/routes/booking " + bookingRoute)
	r := n.must("routes explain POST http://api.test/booking/42?x=1 -H 'X-Beta: 1' --client 10.0.0.7")
	for _, want := range []string{"POST /booking/42, host api.test: taken by route booking\n", "\n1  booking  ", "\nforwarded  POST /42?x=1\n", "X-Beta: 1\n"} {
		if !strings.Contains(r.stdout, want) {
			t.Errorf("the explanation does not contain %q:\n%s", want, r.stdout)
		}
	}
	r = n.must("routes explain /booking/42 -o json")
	for _, want := range []string{`"method": "GET"`, `"route": "booking"`, `"destinations": [`} {
		if !strings.Contains(r.stdout, want) {
			t.Errorf("the JSON does not contain %s:\n%s", want, r.stdout)
		}
	}
	line := "routes explain /booking/42 -o name"
	n.must(line).check(t, line, 0, "booking\n", "")
}

// The explanation is printed as usual. The exit code is for scripts.
func TestExplainWithoutMatch(t *testing.T) {
	n := startNode(t)
	r := n.call("routes explain http://api.test/x")
	if r.exit != command.ExitNotFound || !strings.HasPrefix(r.stdout, "404 no_route: No route matches this host and path.\n") ||
		r.stderr != "error: GET api.test/x: no route matches\n" {
		t.Errorf("%+v", r)
	}
	if r := n.call("routes explain /x -o json"); r.exit != command.ExitNotFound || !strings.Contains(r.stdout, `"code": "no_route"`) {
		t.Errorf("%+v", r)
	}
	n.must("config set gateway/routes/booking " + bookingRoute)
	if r := n.call("routes explain /bookings/1"); !strings.Contains(r.stdout, "\nbooking        path does not match /booking/") {
		t.Errorf("%+v", r)
	}
	line := "routes explain /x -o name"
	n.call(line).check(t, line, command.ExitNotFound, "", "error: GET /x: no route matches\n")
}

func TestExplainProbe(t *testing.T) {
	n := startNode(t)
	if r := n.must("routes explain /ready"); !strings.Contains(r.stdout, "\nGET /ready, any host: answered by the gateway (health probe)\n") {
		t.Errorf("%+v", r)
	}
}

func TestRoutesLint(t *testing.T) {
	n := startNode(t)
	line := "routes lint"
	n.must(line).check(t, line, 0, "", "no notices at revision 0\n")
	line = "routes lint -o json"
	n.must(line).check(t, line, 0, "[]\n", "")
	n.must("config set gateway/routes/booking " + bookingRoute)
	n.must("config set gateway/routes/late " + bookingRoute)
	r := n.must("routes lint")
	if !strings.HasPrefix(r.stdout, "gateway/routes/late: ") || !strings.Contains(r.stdout, "booking") || r.stderr != "" {
		t.Errorf("%+v", r)
	}
	if r := n.must("routes lint -o name"); !strings.Contains(r.stdout, "gateway/routes/late\n") {
		t.Errorf("%+v", r)
	}
	if r := n.must("routes list"); !strings.Contains(r.stdout, "shadowed: ") {
		t.Errorf("a shadowed route is not listed:\n%s", r.stdout)
	}
}

func TestDisabledRouteIsListedAndNamed(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/routes/blog path=/news,methods=GET,respond.body=x,enabled=false")
	testutil.Contains(t, n.must("routes list").stdout, "\nblog ", " disabled\n")
	r := n.call("routes explain /news")
	if r.exit != command.ExitNotFound || r.stderr != "error: GET /news: route blog is disabled\n" {
		t.Errorf("%+v", r)
	}
	for _, other := range []string{"/other", "POST /news"} {
		if r := n.call("routes explain " + other); strings.Contains(r.stdout+r.stderr, "disabled") {
			t.Errorf("%s: %+v", other, r)
		}
	}
	n.must("config set gateway/routes/rest path=/{**rest},respond.body=x")
	testutil.Contains(t, n.must("routes explain /news").stdout, "taken by route rest", "it would match, but enabled is false")
}
