package tenancy

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// A visit is a request, described by what can name its tenant.
type visit struct {
	host, path, header, granted string
	proxy, dry                  bool
	claims                      map[string]any
}

// A site is a Policy with some tenants.
type site struct {
	*Policy
	tenants *Tenants
	audit   strings.Builder
	rates   []string
}

var proxy = netip.MustParseAddrPort("10.0.0.1:1")

func newSite(s spec.Tenancy, more ...*plan.Tenant) *site {
	var changes []Change
	for _, one := range append(more,
		&plan.Tenant{ID: "acme", Spec: &spec.Tenant{}, Aliases: []spec.TenantID{"old"}, Hosts: []spec.Host{"acme.test", "*.acme.test"}},
		&plan.Tenant{ID: "beta", Spec: &spec.Tenant{}, Hosts: []spec.Host{"*.beta.acme.test"}},
		&plan.Tenant{ID: "off", Spec: &spec.Tenant{Enabled: new(false)}},
		&plan.Tenant{ID: "broken", Invalid: true},
	) {
		changes = append(changes, Change{one.ID, one})
	}
	at := &site{tenants: new(Tenants).With(changes, func() {})}
	at.Policy = New(&s, Options{
		Tenants:   func(*exchange.Exchange) *Tenants { return at.tenants },
		FromProxy: func(x *exchange.Exchange) bool { return x.DryRun != nil || x.Request.Peer.Addr() == proxy.Addr() },
		Rate: func(_ *exchange.Exchange, policy string) bool {
			at.rates = append(at.rates, policy)
			return policy != "used-up"
		},
		Logger: slog.New(slog.NewTextHandler(&at.audit, nil)),
	})
	return at
}

func (v visit) exchange() *exchange.Exchange {
	x := &exchange.Exchange{Principal: "consumer", PathTenant: []byte(v.path)}
	x.Request.Authority = []byte(cmp.Or(v.host, "plain.test"))
	if v.header != "" {
		x.Request.TenantHeader = []byte(v.header)
	}
	if v.proxy {
		x.Request.Peer = proxy
	}
	if v.granted != "" {
		x.Granted = new(exchange.Granted)
		x.Granted.Backend.Add(new(spec.Tenancy).HeaderName(), []byte(v.granted))
	}
	if v.claims != nil {
		x.Identity = &exchange.Identity{Subject: "ann", Claims: v.claims}
	}
	if v.dry {
		x.DryRun = &exchange.DryRun{Steps: make([]exchange.StepReport, 1)}
	}
	return x
}

var auditLine = regexp.MustCompile(`msg="audit: (.*?)" route="" (actor=\S+ home=\S+ selected=\S+)`)

// ask returns the tenant, the note of a dry run or the refusal, and then the audit's lines.
func (s *site) ask(v visit) string {
	s.audit.Reset()
	x := v.exchange()
	passed := s.Step(&spec.Route{}).Request(x)
	text := x.Tenant
	switch {
	case !passed:
		text = fmt.Sprint(x.Response.Status, " ", x.Reason)
	case v.dry:
		text = x.DryRun.Steps[0].Note
	}
	for _, line := range auditLine.FindAllStringSubmatch(s.audit.String(), -1) {
		text += "; " + line[1] + " " + line[2]
	}
	return text
}

type answer struct {
	visit
	want string
}

func (s *site) check(t *testing.T, answers ...answer) {
	t.Helper()
	for _, a := range answers {
		if got := s.ask(a.visit); got != a.want {
			t.Errorf("%+v:\ngot  %q\nwant %q", a.visit, got, a.want)
		}
	}
}

func of(tenant string) map[string]any { return map[string]any{"tenant_id": tenant} }

func TestSources(t *testing.T) {
	all := spec.Tenancy{Domain: "app.test", ExcludedSubdomains: []spec.Name{"WWW"}, PathPrefix: "/t", TrustHeader: true}
	newSite(all).check(t,
		answer{visit{}, ""},
		answer{visit{claims: of("OLD"), host: "beta.app.test", dry: true}, "acme, from the claim tenant_id"},
		answer{visit{host: "a.b.ACME.test:8443", path: "beta", dry: true}, "acme, by its host"},
		answer{visit{host: "a.beta.acme.test"}, "beta"},
		answer{visit{host: "beta.app.test", path: "acme", dry: true}, "beta, from the subdomain"},
		answer{visit{host: "www.app.test", path: "acme", dry: true}, "acme, from the path"},
		answer{visit{header: " beta ", proxy: true}, "beta"},
		answer{visit{header: "beta"}, ""},
		answer{visit{header: "beta", dry: true}, "beta, from X-Tenant-Id, if a trusted proxy or an authentication service sends it"},
		answer{visit{header: "beta", proxy: true, granted: "acme"}, "acme"},
		answer{visit{claims: of("none")}, "403 tenant_unknown"},
		answer{visit{path: "none"}, "404 tenant_unknown"},
		answer{visit{path: "off"}, "403 tenant_disabled"},
		answer{visit{path: "broken"}, "503 tenant_quarantined"},
	)
	newSite(spec.Tenancy{}).check(t, answer{visit{header: "beta", proxy: true}, ""}, answer{visit{granted: "beta"}, "beta"})
	newSite(spec.Tenancy{AcceptUnknown: true}).check(t, answer{visit{claims: of("New")}, "new"}, answer{visit{claims: of("a b")}, "403 tenant_unknown"})
}

func TestRequestThatCouldBelongToAnUnreadableTenant(t *testing.T) {
	unreadable := &plan.Tenant{ID: "unreadable", Invalid: true, NamesUnknown: true}
	const unavailable = "503 tenant_quarantined"
	newSite(spec.Tenancy{}, unreadable).check(t,
		answer{visit{}, unavailable}, answer{visit{host: "acme.test"}, "acme"}, answer{visit{claims: of("none")}, "403 tenant_unknown"})
	newSite(spec.Tenancy{Resolvers: []string{"claim"}, AcceptUnknown: true}, unreadable).check(t,
		answer{visit{}, ""}, answer{visit{claims: of("acme")}, "acme"}, answer{visit{claims: of("none")}, unavailable})
}

func TestAdministratorSelectsATenant(t *testing.T) {
	admin := map[string]any{"tenant_id": "acme", "admin": true}
	newSite(spec.Tenancy{AdminClaim: &spec.Claim{Type: "admin"}}).check(t,
		answer{visit{claims: admin, header: "beta"}, "beta; tenant selected by an administrator actor=ann home=acme selected=beta"},
		answer{visit{claims: admin, header: "beta", dry: true}, "beta, selected with X-Tenant-Id"},
		answer{visit{claims: admin, header: "old"}, "acme"},
		answer{visit{claims: admin, header: " "}, "acme"},
		answer{visit{claims: of("acme"), header: "beta"}, "acme"},
		answer{visit{header: "beta"}, ""},
	)
}

func TestCallerSelectsAnAllowedTenant(t *testing.T) {
	member := map[string]any{"tenant_id": "beta", "allowed_tenants": []any{"OLD"}}
	homeless := map[string]any{"allowed_tenants": "acme"}
	const forbidden = "403 tenant_override_forbidden; tenant refused "
	newSite(spec.Tenancy{Override: "allowlist", PathPrefix: "/t", TrustHeader: true}).check(t,
		answer{visit{claims: member}, "beta"},
		answer{visit{claims: member, header: "beta"}, "beta"},
		answer{visit{claims: member, header: "acme"}, "acme; tenant selected actor=ann home=beta selected=acme"},
		answer{visit{claims: member, path: "acme", dry: true}, "acme, from the path"},
		answer{visit{claims: member, path: "off"}, forbidden + "actor=ann home=beta selected=off"},
		answer{visit{claims: homeless, path: "acme"}, `acme; tenant selected actor=ann home="" selected=acme`},
		answer{visit{claims: homeless, header: "acme"}, ""},
		answer{visit{claims: homeless, header: "beta", proxy: true}, forbidden + `actor=ann home="" selected=beta`},
		answer{visit{path: "beta", header: "acme"}, "beta"},
		answer{visit{granted: "beta"}, "beta"},
		answer{visit{granted: "beta", path: "acme"}, forbidden + "actor=consumer home=beta selected=acme"},
	)
	newSite(spec.Tenancy{Override: "allowlist", Resolvers: []string{"path"}}).check(t, answer{visit{granted: "beta", path: "acme"}, "acme"})
}

func TestRefusalSaysHowToNameATenant(t *testing.T) {
	for sources, want := range map[string]string{
		"header": "A trusted proxy must send its name.",
		"claim host subdomain path header": "Its name can be in: the claim org of the caller's token, the tenant's own host, " +
			"the host NAME.app.test, the path /t/NAME.",
	} {
		x := visit{}.exchange()
		newSite(spec.Tenancy{Resolvers: strings.Fields(sources), Claim: "org", Domain: "app.test", Required: true}).Step(&spec.Route{}).Request(x)
		if !strings.HasSuffix(x.Detail, "names none. "+want) {
			t.Errorf("%s: %s", sources, x.Detail)
		}
	}
}

func TestRouteDecidesWhetherATenantIsRequired(t *testing.T) {
	for _, required := range []bool{false, true} {
		for _, own := range []*bool{nil, new(false), new(true)} {
			passed := newSite(spec.Tenancy{Required: required}).Step(&spec.Route{RequireTenant: own}).Request(visit{}.exchange())
			if passed == *cmp.Or(own, &required) {
				t.Errorf("required %t, by the route %t: passed %t", required, own != nil, passed)
			}
		}
	}
}

func TestSettingsOfATenant(t *testing.T) {
	s := newSite(spec.Tenancy{},
		&plan.Tenant{ID: "gold", Spec: &spec.Tenant{Limits: &spec.Limits{Rate: "Gold", MaxConcurrent: 1}}, Replacements: map[string]string{"shop": plan.ClusterPrefix + "own"}},
		&plan.Tenant{ID: "poor", Spec: &spec.Tenant{Limits: &spec.Limits{Rate: "used-up"}}})
	step := s.Step(&spec.Route{})
	x := visit{claims: of("gold")}.exchange()
	if !step.Request(x) || x.Clusters["shop"] != plan.ClusterPrefix+"own" {
		t.Errorf("the first request: %s, %v", x.Reason, x.Clusters)
	}
	s.tenants = s.tenants.With([]Change{{"gold", s.tenants.get("gold").planned}}, func() {})
	for tenant, want := range map[string]bool{"acme": true, "gold": false, "poor": false} {
		if step.Request(visit{claims: of(tenant)}.exchange()) != want {
			t.Errorf("%s: passed is not %t", tenant, want)
		}
	}
	if want := []string{"gold", "used-up"}; !slices.Equal(s.rates, want) {
		t.Errorf("counted against %q, want %q", s.rates, want)
	}
}

func TestSpellingsOfAPath(t *testing.T) {
	for _, tt := range []struct {
		keep       bool
		path, want string
	}{
		{false, "/t/Old/a", `"Old" 6 []`},
		{false, "/t//a", `"" 0 []`},
		{false, "/tx/a", `"" 0 []`},
		{true, "/t/Old/a", `"Old" 0 [/t/old/a /t/acme/a]`},
		{true, "/t/acme", `"acme" 0 []`},
		{true, "/t/-/a", `"-" 0 []`},
		{true, "/a", `"" 0 []`},
	} {
		s := newSite(spec.Tenancy{PathPrefix: "/t/", KeepPath: tt.keep})
		name, removed := s.InPath([]byte(tt.path))
		_, others := s.OtherSpellings([]byte(tt.path), s.tenants)
		if got := fmt.Sprintf("%q %d %s", name, removed, others); got != tt.want {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}

func TestBackendGetsOnlyTheGatewaysHeader(t *testing.T) {
	for _, tenant := range []string{"", "acme"} {
		x := &exchange.Exchange{Tenant: tenant}
		x.Request.Fields.Add("X-Org", []byte("forged"))
		passed := newSite(spec.Tenancy{Header: "X-Org"}).Header().Request(x)
		if got := x.Request.Fields.Joined("X-Org"); !passed || string(got) != tenant || x.Request.Fields.Has("X-Org") != (tenant != "") {
			t.Errorf("tenant %q: %q", tenant, got)
		}
	}
}

func TestTokenWithoutATenantChoosesNone(t *testing.T) {
	const refused = "403 tenant_override_forbidden"
	none := map[string]any{}
	s := newSite(spec.Tenancy{Domain: "app.test", PathPrefix: "/t", TrustHeader: true, AdminClaim: &spec.Claim{Type: "support"}})
	s.check(t,
		answer{visit{claims: none}, ""},
		answer{visit{host: "acme.test"}, "acme"},
		answer{visit{claims: none, header: "beta", proxy: true}, "beta"},
		answer{visit{claims: none, host: "acme.test", granted: "acme"}, "acme"},
		answer{visit{claims: map[string]any{"support": true}, host: "acme.test"}, "acme"},
		answer{visit{claims: map[string]any{"allowed_tenants": "acme"}, host: "acme.test"}, "acme"},
		answer{visit{claims: none, host: "acme.test", dry: true}, refused},
	)
	if alarms := s.Alarms(); alarms != nil {
		t.Errorf("before the first refused request: got the alarms %v", alarms)
	}
	for i, v := range []visit{
		{claims: none, host: "acme.test"},
		{claims: none, host: "beta.app.test"},
		{claims: of(""), path: "beta"},
		{claims: none, host: "acme.test", granted: "beta"},
		{claims: none, host: "acme.test", header: "acme"},
		{claims: map[string]any{"allowed_tenants": "beta"}, host: "acme.test"},
	} {
		s.check(t, answer{v, refused})
		if logged := strings.Contains(s.audit.String(), "resolvers"); logged != (i == 0) {
			t.Errorf("refusal %d: logged %q, want a line for the first one only", i, s.audit.String())
		}
		if alarms := s.Alarms(); len(alarms) != 1 || !strings.Contains(alarms[0].Remedy, "resolvers") {
			t.Errorf("refusal %d: got the alarms %v, want one that names resolvers", i, alarms)
		}
	}
	for _, resolvers := range [][]string{{"host"}, {"host", "claim"}} {
		newSite(spec.Tenancy{Resolvers: resolvers}).check(t, answer{visit{claims: none, host: "acme.test"}, "acme"})
	}
}
