package kube

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

const secret = "hunter-two-secret"

func encode(data []byte) string { return base64.StdEncoding.EncodeToString(data) }

// fixture is a server with HTTP/2, and a directory in which the file ca has its authority.
type fixture struct {
	t   *testing.T
	dir string
	ca  *certstest.Authority
	*httptest.Server
}

// whoAmI responds with the credentials of the request.
func whoAmI(w http.ResponseWriter, r *http.Request) {
	who := r.Header.Get("Authorization")
	if len(r.TLS.PeerCertificates) > 0 {
		who += r.TLS.PeerCertificates[0].DNSNames[0]
	}
	if who == "Bearer revoked" {
		w.WriteHeader(401)
	}
	json.NewEncoder(w).Encode(who)
}

func start(t *testing.T, handler http.HandlerFunc) *fixture {
	f := &fixture{t, t.TempDir(), certstest.NewAuthority(t, "ca"), httptest.NewUnstartedServer(handler)}
	f.EnableHTTP2, f.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	f.TLS = &tls.Config{Certificates: []tls.Certificate{f.ca.Issue(t, "127.0.0.1", "api.test").TLS()}, ClientAuth: tls.RequestClientCert}
	f.StartTLS()
	t.Cleanup(f.Close)
	f.write("ca", string(f.ca.CertPEM()))
	return f
}

func (f *fixture) write(name, content string) string {
	f.t.Helper()
	path := filepath.Join(f.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
		f.t.Fatal(err)
	}
	return path
}

const usual = "server: URL, certificate-authority: ca"

// config writes a kubeconfig. URL stands for that of the server.
func (f *fixture) config(cluster, user string) string {
	return f.write("config", fmt.Sprintf(`current-context: x
contexts: [{name: x, context: {cluster: c, user: u}}]
clusters: [{name: c, cluster: {%s}}, {name: unused, cluster: {insecure-skip-tls-verify: true}}]
users: [{name: u, user: {%s}}]
`, strings.ReplaceAll(cluster, "server: URL", `server: "`+f.URL+`"`), user))
}

func load(t *testing.T, path string) *Client {
	t.Helper()
	c, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func wantIdentity(t *testing.T, c *Client, want string) {
	t.Helper()
	var got string
	if err := c.Do(t.Context(), "GET", "/", nil, &got); err != nil || got != want {
		t.Errorf("got the identity %q and %v, want %q", got, err, want)
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	testutil.ErrorContains(t, err, parts...)
	if strings.Contains(err.Error(), secret[:6]) {
		t.Errorf("the error contains the secret: %v", err)
	}
}

func TestKubeconfig(t *testing.T) {
	f := start(t, whoAmI)
	pair := f.ca.Issue(t, "alice")
	for _, c := range []struct{ cluster, user, want string }{
		{usual, "", ""},
		{usual, "token: abc", "Bearer abc"},
		{usual + ", tls-server-name: api.test, disable-compression: true", "token: 123", "Bearer 123"},
		{usual + ", insecure-skip-tls-verify: false, extensions: [{name: a, extension: {b: c}}]", "as-user-extra: {}, username: '', extensions: []", ""},
		{"server: URL, certificate-authority-data: " + encode(f.ca.CertPEM()), "client-certificate-data: " + encode(pair.CertPEM()) + ", client-key-data: " + encode(pair.KeyPEM()), "alice"},
	} {
		wantIdentity(t, load(t, f.config(c.cluster, c.user)), c.want)
	}
}

func TestInvalidKubeconfig(t *testing.T) {
	f := start(t, whoAmI)
	f.write("empty", "\n")
	const exec = "exec: {command: x, apiVersion: client.authentication.k8s.io/v1"
	for _, c := range []struct{ cluster, user, want string }{
		{usual + ", insecure-skip-tls-verify: true", "", `"insecure-skip-tls-verify" is not supported; use server, certificate-authority`},
		{usual, "auth-provider: {name: oidc, config: {id-token: " + secret + "}}", `"auth-provider" is not supported`},
		{usual, "username: a, password: " + secret, `"password" is not supported`},
		{usual, "as: admin", `"as" is not supported`},
		{usual, "tokenfile: a", `"tokenfile" is not supported`},
		{usual, "token: a, tokenFile: ca", "only one of token"},
		{usual, "token: a, " + exec + "}", "only one of token"},
		{usual, "tokenFile: missing", "tokenFile: open " + f.dir},
		{usual, "tokenFile: empty", "is empty"},
		{usual, "client-certificate: ca", "client-certificate and client-key"},
		{usual, "client-key-data: " + secret, "client-key-data: illegal base64"},
		{usual, "exec: " + secret, "line 4: invalid YAML"},
		{usual, "token: *" + secret, "invalid YAML"},
		{usual, "exec: {}", "command is missing"},
		{usual, "exec: {command: x, apiVersion: client.authentication.k8s.io/v1alpha1}", "v1alpha1\" is not supported"},
		{usual, exec + ", interactiveMode: Always}", "no terminal"},
		{usual, exec + ", cwd: /}", `"cwd" is not supported`},
		{usual + ", certificate-authority-data: YQ==", "", "only one of certificate-authority and"},
		{"server: URL, certificate-authority-data: YQ==", "", "no certificate in PEM"},
		{usual + ", proxy-url: 'ftp://a:" + secret + "@127.0.0.1'", "", "proxy-url is not"},
		{"", "", "server is not a URL"},
		{"server: 'https://a:" + secret + "@127.0.0.1'", "", "server is not a URL"},
		{"server: 'http://127.0.0.1'", "token: " + secret, "need a server with https"},
	} {
		_, err := Load(f.config(c.cluster, c.user))
		wantError(t, err, c.want, f.dir)
	}
	for content, want := range map[string]string{
		"": "current-context is not set",
		"a: [" + strings.Repeat("a,", 1<<20) + "]":                           "line 1: too many short values",
		"current-context: x":                                                 `context "x" is not defined`,
		"{current-context: x, contexts: [{name: x, context: {cluster: c}}]}": `cluster "c" is not defined`,
		"{current-context: x, contexts: [{name: x, context: {cluster: c, user: u}}], clusters: [{name: c}]}": `user "u" is not defined`,
		strings.Repeat("#", maxKubeconfig+1): "limit of 8 MiB",
	} {
		_, err := Load(f.write("config", content))
		wantError(t, err, want)
	}
}

func TestSourcesOfConfiguration(t *testing.T) {
	f := start(t, whoAmI)
	t.Setenv("HOME", f.dir)
	t.Setenv("KUBECONFIG", "")
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	f.write(".kube/config", "current-context: home")
	if _, err := Load(""); !errors.Is(err, ErrNotConfigured) {
		t.Errorf("got %v, want ErrNotConfigured", err)
	}

	host, port, _ := net.SplitHostPort(f.Listener.Addr().String())
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	_, err := loadAccount(f.dir)
	wantError(t, err, "automountServiceAccountToken")
	f.write("ca.crt", string(f.ca.CertPEM()))
	f.write("token", "pod")
	f.write("namespace", "shop")
	pod, err := loadAccount(f.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer pod.Close()
	wantIdentity(t, pod, "Bearer pod")

	f.write("sub/token", "first")
	first := f.write("sub/config", "\ufeff{\n\t"+`"current-context": "y", "users": [{"name": "u", "user": {"tokenFile": ".\/token"}}],
		"contexts": [{"name": "y", "context": {"cluster": "c", "user": "u", "namespace": "bank"}}]}`)
	second := f.config(usual, "token: second")
	t.Setenv("KUBECONFIG", first+"::"+second)
	merged, given := load(t, ""), load(t, second)
	wantIdentity(t, merged, "Bearer first")
	wantIdentity(t, given, "Bearer second")
	if got := pod.Namespace() + " " + merged.Namespace() + " " + given.Namespace(); got != "shop bank default" {
		t.Errorf("got the namespaces %q", got)
	}

	t.Setenv("KUBECONFIG", first+".missing:"+second)
	_, err = Load("")
	wantError(t, err, "config.missing")
}

func TestRotation(t *testing.T) {
	f := start(t, whoAmI)
	rotate := func(name string) {
		pair := f.ca.Issue(t, name)
		f.write("cert", string(pair.CertPEM()))
		f.write("key", string(pair.KeyPEM()))
		f.write("token", name+"-\n")
	}
	rotate("old")
	c := load(t, f.config(usual, "tokenFile: token, client-certificate: cert, client-key: key"))
	wantIdentity(t, c, "Bearer old-old")
	rotate("new")
	wantIdentity(t, c, "Bearer new-new")
	f.write("key", "half written")
	wantError(t, c.Do(t.Context(), "GET", "/", nil, nil), "client-key")
	rotate("last")
	wantIdentity(t, c, "Bearer last-last")
}

// plugin returns a client whose plugin is a shell script. Its argument is the directory.
func (f *fixture) plugin(script string) *Client {
	f.write("plugin", script)
	if err := os.Symlink("/bin/sh", filepath.Join(f.dir, "sh")); err != nil && !errors.Is(err, os.ErrExist) {
		f.t.Fatal(err)
	}
	return load(f.t, f.config(usual+", extensions: [{name: client.authentication.k8s.io/exec, extension: {audience: a}}]",
		fmt.Sprintf("exec: {apiVersion: client.authentication.k8s.io/v1beta1, command: ./sh, args: ['%s/plugin', '%[1]s'], provideClusterInfo: true, env: [{name: KEY, value: %s}]}", f.dir, secret)))
}

func TestPlugin(t *testing.T) {
	f := start(t, whoAmI)
	c := f.plugin(`echo "$KEY $KUBERNETES_EXEC_INFO" >"$1/input"; cat "$1/output"`)
	issue := func(status string) {
		f.write("output", `{"apiVersion":"client.authentication.k8s.io/v1beta1","kind":"ExecCredential","status":{`+status+`}}`)
	}
	const expired = `,"expirationTimestamp":"2001-01-01T00:00:00Z"`
	issue(`"token":"a"` + expired)
	wantIdentity(t, c, "Bearer a")
	input, _ := os.ReadFile(filepath.Join(f.dir, "input"))
	testutil.Contains(t, string(input), secret, `"interactive":false`, `"server":"`+f.URL, `"config":{"audience":"a"}`, `"certificate-authority-data":"LS0t`)

	pair := f.ca.Issue(t, "alice")
	issue(fmt.Sprintf(`"clientCertificateData":%q,"clientKeyData":%q`, pair.CertPEM(), pair.KeyPEM()) + expired)
	wantIdentity(t, c, "alice")

	issue(`"token":"revoked"`)
	wantError(t, c.Do(t.Context(), "GET", "/", nil, nil), "401")
	issue(`"token":"b","expirationTimestamp":"2201-01-01T00:00:00Z"`)
	wantIdentity(t, c, "Bearer b")
	issue(`"token":"c"`)
	wantIdentity(t, c, "Bearer b")
}

func TestFailingPlugin(t *testing.T) {
	f := start(t, whoAmI)
	for script, want := range map[string]string{
		`printf "no login\n\033 $KEY Zk3f9Qw81LmPx7Rt2" >&2; exit 3`: `exit status 3: no login \x1b [hidden] [hidden]`,
		`echo $KEY`:                 "not an ExecCredential",
		`head -c 2000000 /dev/zero`: "limit of 1 MiB",
		`echo '{"apiVersion":"client.authentication.k8s.io/v1beta1","kind":"ExecCredential"}'`: "neither a token nor",
	} {
		wantError(t, f.plugin(script).Do(t.Context(), "GET", "/", nil, nil), "credential plugin", want)
	}
	c := load(t, f.config(usual, "exec: {apiVersion: client.authentication.k8s.io/v1, command: no-such-plugin, installHint: Install it.}"))
	wantError(t, c.Do(t.Context(), "GET", "/", nil, nil), "not found in $PATH: Install it.")
}

func TestProxy(t *testing.T) {
	f := start(t, whoAmI)
	var asked testutil.Log
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(&asked, r.Method, r.Host, r.Header.Get("Authorization"))
		far, err := net.Dial("tcp", f.Listener.Addr().String())
		if err != nil {
			t.Error(err)
			return
		}
		near, _, _ := w.(http.Hijacker).Hijack()
		io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { io.Copy(far, near); far.Close() }()
		io.Copy(near, far)
		near.Close()
	}))
	defer proxy.Close()
	wantIdentity(t, load(t, f.config(usual+", proxy-url: '"+proxy.URL+"'", "token: a")), "Bearer a")
	if got, want := asked.String(), "CONNECT "+f.Listener.Addr().String()+" \n"; got != want {
		t.Errorf("the proxy got %q, want %q", got, want)
	}
}

func TestTLSErrors(t *testing.T) {
	f := start(t, whoAmI)
	f.write("other", string(certstest.NewAuthority(t, "other").CertPEM()))
	for cluster, want := range map[string]string{
		"server: URL, certificate-authority: other": "set certificate-authority",
		usual + ", tls-server-name: other.test":     "valid for api.test, not other.test; set tls-server-name",
	} {
		wantError(t, load(t, f.config(cluster, "token: "+secret)).Do(t.Context(), "GET", "/", nil, nil), want)
	}
	wantError(t, transportError(t.Context(), &tls.CertificateVerificationError{Err: x509.CertificateInvalidError{Reason: x509.Expired}}, ""), "clock")
}

func TestFailedRequests(t *testing.T) {
	type reply struct {
		Status     int
		Body, want string
	}
	var requests atomic.Int32
	f := start(t, func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		var wanted reply
		json.NewDecoder(r.Body).Decode(&wanted)
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(wanted.Status)
		io.WriteString(w, strings.ReplaceAll(wanted.Body, "HUGE", strings.Repeat(" ", maxObject)))
	})
	c := load(t, f.config(usual, "token: "+secret))
	replies := []reply{
		{401, `{"message":"bad token ` + secret + `"}`, "401 Unauthorized: bad token [hidden]; the token or client certificate"},
		{403, `{"message":"User \"a\" cannot create resource \"secrets\" in API group \"\" in the namespace \"shop\""}`, `bind a Role in namespace "shop" with the rule {apiGroups: [""], resources: ["secrets"], verbs: [create]}`},
		{403, `{"message":"User \"a\" cannot watch resource \"b\" in API group \"c\" at the cluster scope"}`, `bind a ClusterRole with the rule {apiGroups: ["c"], resources: ["b"], verbs: [list, watch]}`},
		{403, `{"message":"exceeded quota"}`, "403 Forbidden: exceeded quota"},
		{409, `{"message":"` + strings.Repeat("x", 50_000) + `"}`, "xxx..."},
		{502, "<html>" + secret, "502 Bad Gateway"},
		{307, "", "redirects are not followed"},
		{200, "{}HUGE", "limit of 8 MiB"},
	}
	for _, r := range replies {
		err := c.Do(t.Context(), "POST", "/a", r, nil)
		wantError(t, err, "POST "+f.URL+"/a: ", r.want)
		wantOneLine(t, err)
		if got := StatusCode(err); max(got, 200) != r.Status {
			t.Errorf("got the code %d, want %d", got, r.Status)
		}
	}
	wantError(t, c.Do(t.Context(), "GET", "x", nil, nil), "does not begin with /")
	if got := int(requests.Load()); got != len(replies) {
		t.Errorf("got %d requests, want %d", got, len(replies))
	}
}

func FuzzKubeconfig(f *testing.F) {
	f.Add(`{"clusters":[{"cluster":{"server":"https://a","proxy-url":"socks5://b"}}],"users":[{"user":{"token":"a"}}]}`)
	f.Add("clusters: [{cluster: &a {x: y}}]\nusers:\n- user: {<<: *a, exec: {command: ./a, env: [{name: a}]}}")
	f.Fuzz(func(t *testing.T, text string) {
		k, err := parseKubeconfig([]byte(text), "/dir")
		wantOneLine(t, err)
		if err == nil && len(k.Clusters) > 0 && len(k.Users) > 0 {
			_ = check(k.Clusters[0].Cluster, k.Users[0].User)
		}
	})
}

func TestRepeatedNamesOfKubeconfigTakeLittleMemory(t *testing.T) {
	var err error
	took := testutil.Allocated(func() { _, err = parseKubeconfig([]byte(strings.Repeat("a: 1\n", 2000)), "") })
	wantError(t, err, "line 2: ", "a repeated field")
	if took > 20<<20 {
		t.Errorf("it has allocated %d MiB", took>>20)
	}
}
