//go:build linux

// Package kubetest runs a real Kubernetes API server with etcd, for tests and benchmarks. `make servers` installs the
// programs. There are no controllers and no kubelet, so objects are only stored.
//
// The API server rejects loopback addresses in EndpointSlices. A test that sends requests to endpoints therefore begins
// with [InNamespace].
package kubetest

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// Server is an API server with RBAC. Its methods fail the test that started it, unless they return an error.
type Server struct {
	URL        string
	CAFile     string // the authority of the server's certificate
	Kubeconfig string // the path of a kubeconfig with all permissions

	t      testing.TB
	dir    string
	token  string // the administrator's
	client *http.Client
	args   []string
	etcd   *testutil.Process
	api    *testutil.Process
}

// Start starts etcd and the API server on loopback, and stops them at the end of the test. It takes about five seconds.
// It skips the test if a program is missing.
func Start(t testing.TB) *Server {
	t.Helper()
	needPrograms(t)
	address, etcd, peer := porttest.Reserve(t), "http://"+porttest.Reserve(t), "http://"+porttest.Reserve(t)
	s := &Server{URL: "https://" + address, t: t, dir: t.TempDir(), token: rand.Text()}
	authority := certstest.NewAuthority(t, "kubetest")
	serving, signing := authority.Issue(t, "127.0.0.1", "kubernetes.default.svc"), authority.Issue(t, "tokens")
	s.CAFile = s.write(authority.CertPEM())
	s.Kubeconfig = s.KubeconfigFor(s.token)
	s.client = &http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority.Pool()}}}
	s.args = []string{
		"--etcd-servers", etcd, "--bind-address", "127.0.0.1", "--secure-port", strings.TrimPrefix(address, "127.0.0.1:"),
		"--advertise-address", "127.0.0.1", "--endpoint-reconciler-type", "none", "--service-cluster-ip-range", "198.51.100.0/24",
		"--tls-cert-file", s.write(serving.CertPEM()), "--tls-private-key-file", s.write(serving.KeyPEM()),
		"--authorization-mode", "RBAC", "--token-auth-file", s.write([]byte(s.token + ",admin,1,system:masters\n")),
		"--service-account-key-file", s.write(signing.CertPEM()), "--service-account-signing-key-file", s.write(signing.KeyPEM()),
		"--service-account-issuer", s.URL,
		"--feature-gates", "WatchList=false", // needs a newer etcd
	}
	s.etcd = s.run("etcd", "--data-dir", filepath.Join(s.dir, "etcd"), "--unsafe-no-fsync", "--listen-client-urls", etcd,
		"--advertise-client-urls", etcd, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	t.Cleanup(s.Stop)
	s.Restart()
	return s
}

// needPrograms skips the test unless the programs of a Server are installed.
func needPrograms(t testing.TB) {
	t.Helper()
	for _, name := range []string{"kube-apiserver", "etcd", "kubectl"} {
		testutil.Tool(t, name)
	}
}

// Stop kills the API server, if it runs. etcd keeps the data.
func (s *Server) Stop() {
	if s.api != nil {
		s.api.Kill()
	}
	s.client.CloseIdleConnections()
}

// Restart stops the API server if it runs, starts it with the same address and data, and waits until it is ready.
func (s *Server) Restart() {
	s.t.Helper()
	s.Stop()
	s.api = s.run("kube-apiserver", s.args...)
	deadline := time.After(testutil.Timeout)
	for {
		_, _, err := s.Request("GET", "/readyz", nil)
		if err == nil {
			_, _, err = s.Request("GET", "/api/v1/namespaces/default", nil)
		}
		if err == nil {
			return
		}
		select {
		case <-s.etcd.Exited:
			s.t.Fatal("etcd has ended")
		case <-s.api.Exited:
			s.t.Fatal("the API server has ended")
		case <-deadline:
			s.t.Fatalf("the API server is not ready: %v", err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// KubeconfigFor returns the path of a new kubeconfig. Its user's tokenFile has that path with ".token" appended.
func (s *Server) KubeconfigFor(token string) string {
	s.t.Helper()
	tokenFile := s.write([]byte(token))
	path := s.write(fmt.Appendf(nil, `apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: test, user: {tokenFile: %q}}]
`, s.URL, s.CAFile, tokenFile))
	if err := os.Symlink(tokenFile, path+".token"); err != nil {
		s.t.Fatal(err)
	}
	return path
}

// Request sends body as JSON, or as a merge patch, with all permissions. A status of 300 or more is also an error. It is
// safe for concurrent use.
func (s *Server) Request(method, path string, body any) (status int, response []byte, err error) {
	var data []byte
	if body != nil {
		if data, err = json.Marshal(body); err != nil {
			return 0, nil, err
		}
	}
	req, err := http.NewRequest(method, s.URL+path, bytes.NewReader(data))
	if err != nil {
		return 0, nil, err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Content-Type": {"application/json"}}
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	if response, err = io.ReadAll(resp.Body); err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, resp.Status, response)
	}
	return resp.StatusCode, response, err
}

// Kubectl runs kubectl with all permissions, and returns its standard output.
func (s *Server) Kubectl(stdin string, args ...string) string {
	s.t.Helper()
	var stderr bytes.Buffer
	cmd := command("kubectl", append([]string{"--kubeconfig", s.Kubeconfig, "--cache-dir", filepath.Join(s.dir, "cache")}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &stderr
	output, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("kubectl %s: %v\n%s%s", strings.Join(args, " "), err, output, &stderr)
	}
	return string(output)
}

// Apply creates or updates the objects of a manifest in YAML or JSON.
func (s *Server) Apply(manifest string) {
	s.t.Helper()
	s.Kubectl(manifest, "apply", "--server-side", "--force-conflicts", "-f", "-")
}

// Delete deletes the objects of a manifest. It doesn't wait for finalizers, which no controller would remove.
func (s *Server) Delete(manifest string) {
	s.t.Helper()
	s.Kubectl(manifest, "delete", "--wait=false", "-f", "-")
}

// Token returns a new token of a service account, which it creates if necessary.
func (s *Server) Token(namespace, account string) string {
	s.t.Helper()
	path := "/api/v1/namespaces/" + namespace + "/serviceaccounts"
	if status, _, err := s.Request("POST", path, object{"metadata": object{"name": account}}); err != nil && status != http.StatusConflict {
		s.t.Fatal(err)
	}
	var issued struct{ Status struct{ Token string } }
	_, response, err := s.Request("POST", path+"/"+account+"/token", object{})
	if err == nil {
		err = json.Unmarshal(response, &issued)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return issued.Status.Token
}

type object = map[string]any

// write returns the path of a new file.
func (s *Server) write(data []byte) string {
	s.t.Helper()
	path := filepath.Join(s.dir, rand.Text())
	if err := os.WriteFile(path, data, 0o600); err != nil {
		s.t.Fatal(err)
	}
	return path
}

func command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // a test that times out runs no cleanup
	return cmd
}

func (s *Server) run(name string, args ...string) *testutil.Process {
	s.t.Helper()
	return testutil.Start(s.t, exec.Command(name, args...))
}
