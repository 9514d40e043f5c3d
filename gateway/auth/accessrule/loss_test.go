package accessrule

import (
	"cmp"
	"strings"
	"testing"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
)

// setOf reads the fields of a route in YAML, and after each " + " those of a requirement.
func setOf(t *testing.T, text string) Set {
	t.Helper()
	decode := func(key, fields string) any {
		decoded, err := spec.Decode(key, []byte("{"+fields+"}"), spec.FormYAML)
		if err != nil {
			t.Fatal(err)
		}
		return decoded.Value
	}
	parts := strings.Split(text, " + ")
	if !strings.Contains(parts[0], "respond") {
		parts[0] = "cluster: c, " + parts[0]
	}
	r := decode("gateway/routes/r", "path: /a, "+parts[0]).(*spec.Route)
	s := Set{Route: r, Restricted: r.RestrictsAccess(), Refused: Closes(r), Tenant: r.RequireTenant != nil}
	if r.RequireAuth || r.Auth != nil {
		auth := cmp.Or(r.Auth, new(spec.RouteAuth))
		s.Tokens = &jwtauth.Rule{
			Provider: cmp.Or(string(auth.Provider), "main"), Mode: cmp.Or(auth.Mode, spec.ModeRequired),
			Claims: auth.Claims, RequireProof: auth.RequireProof,
		}
	}
	for _, fields := range parts[1:] {
		s = s.With(decode("gateway/requirements/q", "clusters: [c], "+fields).(*spec.Requirement))
	}
	return s
}

func TestLost(t *testing.T) {
	const (
		all      = Unknown<<1 - 1
		token    = "requireAuth: true"
		optional = "auth: {mode: optional}"
		admin    = "auth: {claims: [{type: role, value: admin}]}"
		anyRole  = "auth: {claims: [{type: role}]}"
		office   = "ipAllowList: [10.0.0.0/8]"
		key      = "credentials: {apiKey: {}}"
		private  = "listeners: [internal]"
	)
	for _, c := range []struct {
		from, to string
		want     Loss
	}{
		{"", admin + ", " + office + ", " + private, 0},
		{token, "", Token | Authenticator | ExactFields},
		{token, optional, Token | Authenticator | ExactFields},
		{token, "auth: {provider: staff}", Token | Authenticator | ExactFields},
		{token, "auth: {provider: main}", ExactFields},
		{token, optional + " + authenticatedBy: ['provider:main']", ExactFields},
		{token, optional + " + authenticatedBy: ['provider:main', 'consumer:*']", Token | Authenticator | ExactFields},
		{"auth: {requireProof: true}", token, Token | ExactFields},
		{"auth: {requireProof: true}", token + " + requireProof: true", ExactFields},
		{admin, anyRole, Claims | ExactClaims | ExactFields},
		{anyRole, admin, ExactClaims | ExactFields},
		{anyRole, "auth: {claims: [{type: role, value: 'false'}]}", Claims | ExactClaims | ExactFields},
		{admin, optional + " + claims: [{type: role, value: admin}]", ExactFields},
		{office, "ipAllowList: [10.1.0.0/16]", 0},
		{office, "ipAllowList: [10.0.0.0/7]", Network | ExactFields},
		{office, " + " + office, ExactFields},
		{" + " + office, "", Network},
		{"clients: [10.0.0.0/8]", "", Clients},
		{"requireTenant: true", "", Tenant | ExactFields},
		{private, "", Listener | ExactListener},
		{private, "listeners: [other]", ExactListener},
		{private, "listeners: [http, internal] + " + private, ExactListener},
		{"respond: {status: 403}", "", Closure | Refusal | ExactFields},
		{"respond: {status: 404}", "", Refusal},
		{"respond: {status: 503}", "", 0},
		{key, "respond: {status: 404}", 0},
		{key, token, Authenticator | OtherCheck | ExactFields},
		{key + " + authenticatedBy: ['consumer:ann']", key, Authenticator},
		{"httpsOnly: true", "", Filter | ExactFields},
		{"ipDenyList: [10.1.0.0/16]", "", Filter | ExactFields},
		{"ipDenyList: [10.1.0.0/16]", "ipDenyList: [10.0.0.0/8]", 0},
		{key + ", hosts: [a.test], methods: [GET], order: 1", key, 0},
	} {
		from, to := setOf(t, c.from), setOf(t, c.to)
		if got := Lost(from, to, all); got != c.want {
			t.Errorf("from %q to %q: got %015b, want %015b", c.from, c.to, got, c.want)
		}
		if got := Lost(from, from, all); got != 0 {
			t.Errorf("from %q to itself: got %015b", c.from, got)
		}
	}
}

func TestWhatEachCallerCounts(t *testing.T) {
	type result struct{ proxy, apiTokens, review bool }
	invalid := setOf(t, "httpsOnly: true")
	invalid.Invalid = true
	for name, c := range map[string]struct {
		from Set
		to   string
		want result
	}{
		"fixed 403":      {setOf(t, "respond: {status: 403}"), "", result{true, true, true}},
		"fixed 404":      {setOf(t, "respond: {status: 404}"), "", result{review: true}},
		"listener":       {setOf(t, "listeners: [internal]"), "", result{apiTokens: true}},
		"other spelling": {setOf(t, "requireAuth: true"), "auth: {provider: main}", result{proxy: true, apiTokens: true}},
		"invalid":        {invalid, "httpsOnly: true", result{proxy: true, apiTokens: true}},
	} {
		loses := func(counted Loss) bool { return Lost(c.from, setOf(t, c.to), counted) != 0 }
		if got := (result{loses(ForProxy), loses(ForAPITokens), loses(ReviewOfRequests)}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// The proxy compares a stopped service with its successor for each request.
func TestComparingServicesAllocatesNothing(t *testing.T) {
	service := setOf(t, "requireAuth: true")
	service.Restricted = false
	if n := testing.AllocsPerRun(10, func() { Lost(service, None(), ForProxy) }); n > 0 {
		t.Errorf("got %v allocations", n)
	}
}
