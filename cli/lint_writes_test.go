package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestWritesPrintFindings(t *testing.T) {
	t.Parallel()
	const (
		to       = ",backends=http://127.0.0.1:1"
		probe    = `: path: gets no requests: the gateway answers probes`
		shadowed = `: gets no requests: route "first" comes first`
	)
	n := startNode(t)
	for _, row := range []struct {
		stdin, line string
		want        []string // one for each notice
	}{
		{"", "config set gateway/routes/own path=/health,hosts=a.test" + to + " --dry-run", []string{"routes/own" + probe}},
		{"", "config set gateway/routes/own path=/ready" + to + " --wait none", []string{"routes/own" + probe}},
		{"", "config set gateway/routes/own path=/health" + to, []string{"routes/own" + probe}},
		{"", "config set gateway/routes/a path=/a/b,hosts=a.test" + to, nil},
		{"", "config set gateway/routes/first path=/a/{**r},order=-1" + to + " --dry-run", []string{"routes/a" + shadowed}},
		{"", "config set gateway/routes/first path=/a/{**r}" + to, nil},
		{"", "config set gateway/routes/first order=-1 --merge", []string{"routes/a" + shadowed}},
		{"", "config set gateway/routes/b path=/a/c" + to, []string{"routes/b" + shadowed}},
		{"", "config delete gateway/routes/first", nil},
		{"", "config rollback 6 --yes", []string{"routes/a" + shadowed, "routes/b" + shadowed}},
		{"", "config set gateway/config/ready paths.live=/a/c", []string{"routes/b" + probe}},
		{"", "config set gateway/clusters/c destinations.a=http://127.0.0.1:1", nil},
		{"", "config set gateway/clusters/c destinations.a=http://127.0.0.1:1,destinations.b=http://127.0.0.1:1", []string{"is the same address as a"}},
		{
			"{routes: {r: {path: /ready, cluster: c}}, clusters: {spare: {}}}", "config apply -f -",
			[]string{"clusters/spare: no route uses this cluster", "routes/r" + probe},
		},
		{"", "config set gateway/routes/r timeout=9s --merge", nil}, // its finding is not new
		{"", "config set gateway/routes/first timeout=9s --merge", nil},
		{"{routes: {new: {path: /new, cluster: c}}, consumers: {ann: {routes: [new]}}}", "config apply -f -", nil},
		{
			"http: {routers: {r: {rule: 'Path(`/a`)', service: s}}, services: {s: &s {loadBalancer: {servers: [{url: 'http://127.0.0.1:1'}]}}, spare: *s}}",
			"config import --from traefik -",
			[]string{"static file too", "clusters/spare: no route uses this cluster"},
		},
	} {
		r := n.callWith(row.stdin, row.line)
		text := strings.NewReplacer(` "/health"`, "", ` "/ready"`, "", ` "/a/c"`, "").Replace(r.stderr)
		ok := r.exit == 0 && strings.Count(text, "notice: ") == len(row.want)
		for _, want := range row.want {
			ok = ok && strings.Contains(text, want)
		}
		if !ok {
			t.Errorf("%s: exit %d, want 0 and the notices %q in:\n%s", row.line, r.exit, row.want, r.stderr)
		}
	}
}

func TestFindingsOfAWriteAreLimited(t *testing.T) {
	t.Parallel()
	equal, different := "routes:\n", "routes:\n"
	for i := range 41 {
		equal += fmt.Sprintf("  r%d: {path: /a, respond: {}}\n", i)
		different += fmt.Sprintf("  a%d: {path: /%[1]d, respond: {}}\n  b%[1]d: {path: /%[1]d, respond: {}}\n", i)
	}
	n := startNode(t)
	r := n.callWith(equal, "config apply -f - -o json")
	if strings.Count(r.stderr, "notice: ") != 1 || !strings.Contains(r.stderr, "40 findings") || strings.Count(r.stdout, "route_unreachable") != 40 {
		t.Errorf("equal findings: %+v", r)
	}
	r = n.callWith(different, "config apply -f -")
	if r.exit != 0 || strings.Count(r.stderr, "gets no requests") != 20 || !strings.Contains(r.stderr, "notice: 21 or more further findings") {
		t.Errorf("exit %d:\n%s", r.exit, r.stderr)
	}
}
