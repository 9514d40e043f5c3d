package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/cli/internal/accesscmd"
	"grapevine/cli/internal/command"
	"grapevine/gateway/certs/certstest"
)

func TestTokens(t *testing.T) {
	made := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	tokens := []membership.Token{
		{ID: "0123456789abcdef", Role: "voter", Created: made, Expires: made.Add(24 * time.Hour), State: "live"},
		{ID: "fedcba9876543210", Role: "edge", Created: made.Add(-time.Hour), Expires: made, Uses: 2, Used: 1, State: "expired"},
	}
	s := newPrepared(t, map[string]any{
		"POST /v1/tokens": membership.NewToken{Secret: "gvt1.secret", Token: tokens[0]},
		"GET /v1/tokens":  membership.TokenList{Tokens: tokens},
		"GET /v1/access":  api.AccessList{Tokens: []api.Access{{Name: "ci", Role: "write", Created: made}}},
		"POST /v1/access": api.NewAccess{Secret: "gva1.ci.secret", Access: api.Access{Name: "ci", Role: "write", Prefixes: []string{"app/"}}},
	})
	s.check(t, "token create ci --role write --prefix app/", 0, "gva1.ci.secret\n", "token ci has the role write for app/, until it is revoked\n",
		`POST /v1/access {"name":"ci","role":"write","prefixes":["app/"]}`)
	said := "token 0123456789abcdef admits any number of nodes, each as voter, until 2026-05-02T12:00:00Z\non another host: agent run --gossip 0.0.0.0:7946 --join TOKEN\n"
	s.check(t, "token join", 0, "gvt1.secret\n", said, `POST /v1/tokens {"role":"voter"}`)
	s.check(t, "token join -q -o name --role edge --ttl 30m --uses 2", 0, "gvt1.secret\n", "", `POST /v1/tokens {"role":"edge","ttl":"30m","uses":2}`)
	r, _ := s.call("token join -o json -q")
	if !strings.Contains(r.stdout, `"token": "gvt1.secret"`) || !strings.Contains(r.stdout, `"id": "0123456789abcdef"`) {
		t.Errorf("token join -o json: %s", r.stdout)
	}
	s.check(t, "token list -o name", 0, "ci\n0123456789abcdef\nfedcba9876543210\n", "", "GET /v1/tokens", "GET /v1/access")
	var b strings.Builder
	want := "" +
		"ID                ROLE   STATE    USED  AGE    EXPIRES               KIND  PREFIXES\n" +
		"ci                write  valid    -     1m00s  never                 api   app/, gateway/routes/\n" +
		"ops               admin  valid    -     1m00s  never                 api   all keys\n" +
		"0123456789abcdef  voter  live     -     1m00s  2026-05-02T12:00:00Z  join  -\n" +
		"fedcba9876543210  edge   expired  1/2   1h01m  2026-05-01T12:00:00Z  join  -\n"
	rows := []accesscmd.ListedToken{
		{Kind: "api", Token: membership.Token{ID: "ci", Role: "write", State: "valid", Created: made}, Prefixes: []string{"app/", "gateway/routes/"}},
		{Kind: "api", Token: membership.Token{ID: "ops", Role: "admin", State: "valid", Created: made}},
	}
	for _, token := range tokens {
		rows = append(rows, accesscmd.ListedToken{Kind: "join", Token: token, Expires: token.Expires})
	}
	if err := accesscmd.TokenTable(rows, made.Add(time.Minute)).Write(&b, command.Style{}); err != nil || b.String() != want {
		t.Errorf("%v, got\n%swant\n%s", err, b.String(), want)
	}
	if text, err := command.EncodeJSON(rows[0], ""); err != nil || strings.Contains(string(text), "expires") {
		t.Errorf("a token that never expires: %s, %v", text, err)
	}
	s = newPrepared(t, map[string]any{"GET /v1/tokens": membership.TokenList{Tokens: []membership.Token{}}, "GET /v1/access": api.AccessList{}})
	s.check(t, "token list", 0, "", "no tokens\n", "GET /v1/tokens", "GET /v1/access")
}

func TestCertificates(t *testing.T) {
	founder, err := nodeauth.Bootstrap(nodeauth.Options{Node: "01j00000000000000000000000"})
	if err != nil {
		t.Fatal(err)
	}
	file := append(founder.Cluster().CertificatePEM(), founder.CertificatePEM()...)
	list, err := membership.ReadCertificates(file)
	if err != nil {
		t.Fatal(err)
	}
	s := newPrepared(t, map[string]any{"GET /v1/certificates": membership.CertificateList{Certificates: list}})
	s.check(t, "tls ca --pem", 0, list[0].PEM, "", "GET /v1/certificates")
	s.check(t, "tls cert --pem", 0, list[1].PEM, "", "GET /v1/certificates")
	s.check(t, "tls cert -o name", 0, list[1].Fingerprint+"\n", "", "GET /v1/certificates")
	r, _ := s.call("tls cert")
	for _, part := range []string{"kind     node\n", "node     01j00000000000000000000000\n", "role     voter\n", "state    valid for 36", "sha256   " + list[1].Fingerprint + "\n"} {
		if !strings.Contains(r.stdout, part) {
			t.Errorf("tls cert: %q is missing:\n%s", part, r.stdout)
		}
	}

	t.Chdir(t.TempDir())
	if err := os.WriteFile("both.pem", file, 0o600); err != nil {
		t.Fatal(err)
	}
	r = call("", "tls", "inspect", "both.pem")
	if r.exit != 0 || !strings.HasPrefix(r.stdout, "kind       ca\n") || !strings.Contains(r.stdout, "\n\nkind     node\n") {
		t.Errorf("tls inspect: %+v", r)
	}
	if r := call(string(file), "tls", "inspect", "-", "-o", "name"); r.stdout != list[0].Fingerprint+"\n"+list[1].Fingerprint+"\n" {
		t.Errorf("tls inspect -: %+v", r)
	}
	if r := call("hello", "tls", "inspect", "-"); r.exit != command.ExitInvalid || r.stderr != "error: -: holds no certificate in PEM form\n" {
		t.Errorf("tls inspect of a file without certificates: %+v", r)
	}
	other := certstest.NewAuthority(t, "root").Issue(t, "shop.example.com").CertPEM()
	if r := call(string(other), "tls", "inspect", "-"); r.exit != command.ExitInvalid || !strings.Contains(r.stderr, "is not the certificate of a node") || !strings.Contains(r.stderr, "\ntry: agent certs list") {
		t.Errorf("tls inspect of a certificate for clients: %+v", r)
	}
	if r := call("", "tls", "inspect", filepath.Join("no", "file")); r.exit != command.ExitInvalid || r.stderr != "error: no/file: no such file or directory\n" {
		t.Errorf("tls inspect of a missing file: %+v", r)
	}
	s = newPrepared(t, map[string]any{"GET /v1/certificates": membership.CertificateList{}})
	s.check(t, "tls ca", command.ExitNotFound, "",
		"error: this node: has no such certificate, because it has no cluster, or runs without TLS\ntry: agent status\n", "GET /v1/certificates")
}
