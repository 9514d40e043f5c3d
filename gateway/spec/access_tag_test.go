package spec

import (
	"reflect"
	"testing"
)

func TestEveryFieldSaysWhetherItRestrictsAccess(t *testing.T) {
	var walk func(typ reflect.Type)
	walk = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
			typ = typ.Elem()
		}
		if plans[typ] == nil {
			return
		}
		for _, f := range plans[typ].fields {
			switch kind := f.access.kind; {
			case kind == "":
				t.Errorf("%s: %s has no tag access; access_tag.go lists the choices", typ.Name(), f.name)
			case kind == accessRequire || kind == accessFields:
				walk(f.typ)
			case (kind == accessAllow || kind == accessDeny || kind == accessNarrow) && f.typ.Kind() != reflect.Slice:
				t.Errorf("%s: %s is not a list, but has access:%q", typ.Name(), f.name, kind)
			case kind == accessRank:
				for _, value := range f.enum {
					if !containsFolded(f.access.ranks, value) {
						t.Errorf("%s: %s has no rank for %q", typ.Name(), f.name, value)
					}
				}
			}
		}
	}
	for _, s := range shapes() {
		walk(reflect.TypeOf(s.example))
	}
}

func decoded(t *testing.T, key, text string) any {
	t.Helper()
	d, err := Decode("gateway/"+key, []byte(text), FormAuto)
	if err != nil {
		t.Fatal(err)
	}
	return d.Value
}

const plainRoute = "path=/a,backends=http://b"

func TestRestrictsAccess(t *testing.T) {
	for _, c := range []struct {
		route                string
		restricts, strangers bool
	}{
		{plainRoute, false, true},
		{plainRoute + ",methods=GET,hosts=a.test,allowAnonymous=on,pathPolicy.refuse=semicolon", false, true},
		{plainRoute + ",requireTenant=off,clients=[],ipDenyList=[]", false, true},
		{plainRoute + ",requireTenant=on", true, false},
		{plainRoute + ",requireAuth=on", true, false},
		{plainRoute + ",credentials.basic=on", true, false},
		{plainRoute + ",forwardAuth.url=http://a", true, false},
		{plainRoute + ",clients=10.0.0.0/8", true, false},
		{plainRoute + ",ipAllowList=10.0.0.0/8", true, false},
		{plainRoute + ",ipAllowList=0.0.0.0/0", true, true},
		{plainRoute + ",ipDenyList=10.0.0.0/8", true, true},
		{"path=/admin/{**r},respond.status=403", true, true},
		{"path=/{**r},respond.status=403", false, true},
		{"path=/a,respond.status=503", false, true},
	} {
		r := decoded(t, "routes/r", c.route).(*Route)
		if r.RestrictsAccess() != c.restricts || r.AdmitsStrangers() != c.strangers {
			t.Errorf("%s: restricts access %t, admits strangers %t; want %t, %t", c.route, r.RestrictsAccess(), r.AdmitsStrangers(), c.restricts, c.strangers)
		}
	}
}

func TestComparingAccess(t *testing.T) {
	const r, provider = plainRoute + ",", "providers.main.authority=https://a,providers.main."
	const moved = "changed: the route's restrictions don't apply to requests that now go to another route"
	for _, c := range []struct {
		key, before, after string
		asStrict           bool
		notices            string
	}{
		{"routes/r", plainRoute, "path=/b,backends=http://c,timeout=1s", true, ""},
		{"routes/r", plainRoute, r + "requireAuth=on,ipDenyList=10.0.0.1,methods=GET", true, ""},
		{"routes/r", r + "requireAuth=on", plainRoute, false, "requireAuth: is no longer enforced"},
		{"routes/r", r + "requireAuth=on", "path=/b,backends=http://b,requireAuth=on", false, "path: " + moved},
		{"routes/r", r + "requireAuth=on", r + "requireAuth=on,methods=POST", false, "methods: " + moved},
		{"config/tenancy", "domain=a.test", "domain=b.test", false, `domain "a.test": is no longer enforced`},
		{"routes/r", r + "methods=GET", r + "methods=[GET,PUT]", false, ""},
		{"routes/r", r + "hosts=a.test", plainRoute, false, ""},
		{"routes/r", r + "ipAllowList=10.0.0.0/8", r + "ipAllowList=10.1.0.0/16", true, ""},
		{"routes/r", r + "ipAllowList=10.1.0.0/16", r + "ipAllowList=10.0.0.0/8", false, `ipAllowList "10.0.0.0/8": was rejected, and is now allowed`},
		{"routes/r", r + "clients=10.1.0.0/16", r + "clients=[]", false, `clients "10.1.0.0/16": is no longer enforced`},
		{"routes/r", r + "ipDenyList=10.0.0.1", r + "ipDenyList=10.0.0.0/8", true, ""},
		{"routes/r", r + "ipDenyList=[10.0.0.1,10.0.0.2]", r + "ipDenyList=10.0.0.2", false, `ipDenyList "10.0.0.1/32": is no longer enforced`},
		{"routes/r", r + "auth.mode=optional", r + "auth.mode=required", true, ""},
		{"routes/r", r + "auth.provider=a", r + "auth.provider=a,auth.mode=observe", false, `auth.mode "required": is no longer enforced`},
		{"routes/r", r + "auth.provider=a", r + "auth.provider=b", false, `auth.provider "a": is no longer enforced`},
		{"routes/r", r + "auth.provider=a", r + "auth.provider=a,allowAnonymous=on", false, "allowAnonymous: was off, and now admits more"},
		{"routes/r", plainRoute, r + "requireTenant=off", false, "requireTenant: is no longer enforced"},
		{"routes/r", r + "credentials.basic=on", plainRoute, false, `credentials "{\"basic\":true}": is no longer enforced`},
		{"routes/r", "path=/a,respond.status=403", plainRoute, false, `respond.status "403": is no longer enforced`},
		{"tenants/t", "clusters.a=b,clusters.c=d", "clusters.a=b", false, `clusters "c=d": is no longer enforced`},
		{"consumers/c", "routes=a", "description=x", false, `routes "a": is no longer enforced`},
		{"config/https", "clientCertificates.ca=secret:a", "clientCertificates.ca=secret:a,clientCertificates.mode=optional", false, `clientCertificates.mode "required": is no longer enforced`},
		{"config/https", "redirect=on", "redirect=off", false, "redirect.enabled: is no longer enforced"},
		{"config/auth", provider + "mode=required", provider + "mode=optional", false, `providers.main.mode "required": is no longer enforced`},
		{"config/auth", provider + "audience=*", provider + "audience=api", true, ""},
		{"config/auth", provider + "audience=api", provider + "audience=*", false, `providers.main.audience "api": is no longer enforced`},
		{"config/auth", provider + "mode=required", provider + "audience=*,providers.main.mode=required", false, ""},
		{"config/announce", "default=deny", "linger=1s", false, `default "deny": is no longer enforced`},
		{"config/headers", "trustedProxies=loopback", "trustedProxies=[loopback,private]", false, ""},
		{"config/timeouts", "timeout=1s", "timeout=2s", true, ""},
	} {
		before, after := decoded(t, c.key, c.before), decoded(t, c.key, c.after)
		if got := AsStrict(after, before); got != c.asStrict {
			t.Errorf("from %s to %s: as strict: %t, want %t", c.before, c.after, got, c.asStrict)
		}
		if got := Unenforced(before, after).Error(); got != c.notices {
			t.Errorf("from %s to %s: got the notices %q, want %q", c.before, c.after, got, c.notices)
		}
	}
}
