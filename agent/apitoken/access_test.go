package apitoken_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/kv"
)

var now = time.Date(2026, 1, 10, 12, 0, 0, 0, time.UTC)

func store(t *testing.T, ops []kv.Op, tokens ...apitoken.Token) kv.View {
	t.Helper()
	s, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	for _, token := range tokens {
		value, err := json.Marshal(token)
		if err != nil {
			t.Fatal(err)
		}
		ops = append(ops, kv.Put(kv.Key(apitoken.Prefix+token.Name), value))
	}
	commit, _, err := s.View().Resolve(kv.Txn{Then: ops})
	if err == nil {
		err = s.Merge(commit)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s.View()
}

func TestFind(t *testing.T) {
	text, token := apitoken.New(apitoken.Token{Name: "ci.main", Role: apitoken.RoleWrite, Expires: now.Add(time.Hour)})
	other, _ := apitoken.New(apitoken.Token{Name: "ci.main"})
	view := store(t, nil, token)
	if strings.Contains(token.Hash, text) {
		t.Error("the record has the secret")
	}
	if found, err := apitoken.Find(view, text, now); err != nil || found.Name != "ci.main" || found.Role != apitoken.RoleWrite {
		t.Errorf("found %+v, %v", found, err)
	}
	for what, text := range map[string]string{
		"another secret": other, "no secret": "gva1.ci.main.", "nothing": "", "another name": strings.Replace(text, "ci.main", "ci", 1), "a part": text[:len(text)-1],
	} {
		if found, err := apitoken.Find(view, text, now); err == nil {
			t.Errorf("%s: found %+v", what, found)
		}
	}
	if _, err := apitoken.Find(view, text, now.Add(time.Hour)); err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("after its expiry: %v", err)
	}
}

func TestRolesAndKeys(t *testing.T) {
	for _, row := range []struct {
		has     apitoken.Role
		allowed string
	}{{apitoken.RoleRead, "read"}, {apitoken.RoleWrite, "read write"}, {apitoken.RoleAnnounce, "announce"}, {apitoken.RoleAdmin, "read write announce admin"}, {"", ""}} {
		var allowed []string
		for _, role := range apitoken.Roles() {
			if (apitoken.Token{Role: row.has}).Allows(role) {
				allowed = append(allowed, string(role))
			}
		}
		if got := strings.Join(allowed, " "); got != row.allowed {
			t.Errorf("%s allows %q, want %q", row.has, got, row.allowed)
		}
	}
	token := apitoken.Token{Prefixes: []string{"gateway/routes/", "app/shop"}}
	for key, want := range map[string]bool{
		"gateway/routes/x": true, "gateway/routes/": true, "gateway/routes": false, "gateway/routesx/y": false, "gateway": false, "": false,
		"app/shop": true, "app/shop/a": true, "app/shopping": false,
	} {
		if got := token.Covers(key); got != want {
			t.Errorf("%q is covered: %t", key, got)
		}
	}
	if !(apitoken.Token{}).Covers("") {
		t.Error("a token without prefixes does not cover everything")
	}
}

func TestNameIn(t *testing.T) {
	for text, want := range map[string]string{
		"gva1.a.SECRET": "a", "gva1.ci.main.SECRET": "ci.main", "gva1.a.": "a",
		"gva1..SECRET": "", "gva1.SECRET": "", "gva2.a.SECRET": "", "a.SECRET": "", "": "",
	} {
		if name, ok := apitoken.NameIn(text); name != want || ok != (want != "") {
			t.Errorf("%q: %q, %t", text, name, ok)
		}
	}
}

func TestErrorNamesAnUnknownToken(t *testing.T) {
	const nameless = "the token is unknown, mistyped or was revoked"
	longest := strings.Repeat("n", 63)
	for name, want := range map[string]string{
		"ci":          `token "ci" is unknown or was revoked`,
		longest:       `token "` + longest + `" is unknown or was revoked`,
		longest + "n": nameless,
		"ci.main":     nameless,
	} {
		text, _ := apitoken.New(apitoken.Token{Name: name})
		if _, err := apitoken.Find(kv.View{}, text, now); err == nil || err.Error() != want {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := apitoken.Find(kv.View{}, "announce.secret", now); err == nil || !strings.Contains(err.Error(), "not a token for the API") {
		t.Errorf("another kind of token: %v", err)
	}
}

func TestDamagedRecordIsNoToken(t *testing.T) {
	_, good := apitoken.New(apitoken.Token{Name: "good", Hosts: []string{"shop.test"}})
	view := store(t, []kv.Op{kv.Put(apitoken.Prefix+"bad", []byte(`{"name":"bad","role":7}`))}, good)
	for name, want := range map[string]bool{"good": true, "bad": false, "absent": false} {
		if _, there := apitoken.Read(view, name); there != want {
			t.Errorf("%s is there: %t", name, there)
		}
	}
	if all := apitoken.List(view); len(all) != 1 || all[0].Hash != good.Hash {
		t.Errorf("listed %+v", all)
	}
}

func TestOfCertificate(t *testing.T) {
	for _, tt := range []struct {
		name, units string
		validFor    time.Duration
		role        apitoken.Role
		problem     string
	}{
		{"ann@shop.test", "sales grapevine:write", time.Second, apitoken.RoleWrite, ""},
		{"ann", "grapevine:admin", 0, "", "expired"},
		{"token ann", "grapevine:admin", time.Hour, "", "common name"},
		{"ann", "grapevine:read grapevine:admin", time.Hour, "", "several roles"},
		{"ann", "admin", time.Hour, "", "no role"},
	} {
		subject := pkix.Name{CommonName: tt.name, OrganizationalUnit: strings.Fields(tt.units)}
		token, err := apitoken.OfCertificate(&x509.Certificate{Subject: subject, NotAfter: now.Add(tt.validFor)}, now)
		if tt.problem == "" && (err != nil || token.Role != tt.role || token.Name != tt.name) {
			t.Errorf("%+v: %+v, %v", tt, token, err)
		}
		if tt.problem != "" && (err == nil || !strings.Contains(err.Error(), tt.problem)) {
			t.Errorf("%+v: %v", tt, err)
		}
	}
}
