package examples

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

const guides = "../docs/guides/"

// The commands of every page of the manual print what the page shows. TestRecipes runs the recipes.
func TestManual(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	pages, _ := filepath.Glob("../docs/*.md")
	below, _ := filepath.Glob("../docs/*/*.md")
	for _, page := range append(pages, below...) {
		if text := read(t, page); len(stepsOf(text)) > 0 && page != recipes && page != gitGuide {
			t.Run(strings.TrimPrefix(page, "../"), func(t *testing.T) {
				t.Parallel()
				newLaptop(t, text).play(text)
			})
		}
	}
}

// Each broken setup is diagnosed with at most two commands, starting from the client's response.
func TestDiagnoses(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	setups := strings.Split(read(t, "testdata/diagnoses.md"), "\n## ")[1:]
	if len(setups) < 10 {
		t.Errorf("there are only %d setups", len(setups))
	}
	for _, text := range setups {
		title, _, _ := strings.Cut(text, "\n")
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			_, diagnosis, _ := strings.Cut(text, "\nDiagnosis:\n")
			if n := len(stepsOf(diagnosis)); n < 1 || n > 2 {
				t.Errorf("the diagnosis takes %d commands", n)
			}
			l := newLaptop(t, text)
			if strings.Contains(text, ":9002") {
				l.serveWithExpiredCertificate("9002")
			}
			l.play(text)
		})
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// laptop is a clone of the repository in which make run is running.
type laptop struct {
	t     *testing.T
	dir   string
	ports portNames
}

// otherPrograms matches the programs that pages use besides ours.
var otherPrograms = regexp.MustCompile(`(?m)^\$ .*?\b(curl|openssl|python3|node examples|go build|dotnet build)\b`)

// newLaptop skips the test if a page needs a program that is missing.
func newLaptop(t *testing.T, page string) *laptop {
	for _, found := range otherPrograms.FindAllStringSubmatch(page, -1) {
		program := strings.Fields(found[1])[0]
		need(t, program)
		if program == "go" {
			testutil.Slow(t)
		}
	}
	l := &laptop{t, checkout(t), names(t, "8080", "5010", "5011", "5012", "9000", "9001", "9002", "9003")}
	for _, tens := range []string{"808", "844", "850", "700"} { // the three nodes of the tutorial, whose loop writes 808$n
		if strings.Contains(page, tens+"$n") {
			testutil.Slow(t)
			maps.Copy(l.ports, names(t, tens+"1", tens+"2", tens+"3"))
		}
	}
	for _, file := range []string{"examples/sidecar/warehouse.json", "examples/laptop/gateway.yaml"} {
		path := filepath.Join(l.dir, file)
		must(t, os.WriteFile(path, []byte(l.ports.taken(read(t, path))), 0o600))
	}
	for _, program := range []string{"agent", "echo", "gateway", "go-service"} {
		link(t, l.dir, program, programs.Path(t, program))
	}
	echo := run(t, exec.Command(programs.Path(t, "echo"), "127.0.0.1:"+l.ports["5010"], "127.0.0.1:"+l.ports["5011"], "127.0.0.1:"+l.ports["5012"]))
	for _, port := range []string{"5010", "5011", "5012"} {
		awaitAnswer(t, echo, "http://127.0.0.1:"+l.ports[port])
	}
	runAgent(t, l.dir, l.ports["8080"], "--config", "examples/laptop/gateway.yaml")
	return l
}

var portInLoop = regexp.MustCompile(`\b(\d{3})\$n\b`)

// play runs a page with the laptop's ports. The provider https://id.example.com is a local one, and $TOKEN is from there.
func (l *laptop) play(page string) {
	provider := startProvider(l.t)
	page = portInLoop.ReplaceAllString(page, `$$(echo ${1}1 ${1}2 ${1}3 | cut -d' ' -f$$n)`)
	page = strings.ReplaceAll(l.ports.taken(page), "authority=https://id.example.com", "requireHttpsMetadata=false,providers.main.authority="+provider.URL)
	token := provider.Token(map[string]any{"aud": "https://api.example.com", "scope": "email"})
	l.shell("TOKEN=" + token).play(page)
}

// shell starts the reader's second shell.
func (l *laptop) shell(env ...string) *shell {
	// Commands find the agent by themselves, but must never find another one on this machine.
	return startShell(l.t, l.dir, append(env, "AGENT_ADDR=unix://grapevine-data/agent.sock", "CURL_HOME="+l.dir)...)
}

// serveWithExpiredCertificate starts a backend, and writes the certificate of its authority to ca.pem.
func (l *laptop) serveWithExpiredCertificate(port string) {
	ca := certstest.NewAuthority(l.t, "CA")
	pair := ca.IssueWith(l.t, func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-48*time.Hour), time.Now().Add(-24*time.Hour)
	}, "localhost")
	must(l.t, os.WriteFile(filepath.Join(l.dir, "ca.pem"), ca.Chain(), 0o600))
	listener, err := tls.Listen("tcp", "127.0.0.1:"+l.ports[port], &tls.Config{Certificates: []tls.Certificate{pair.TLS()}})
	must(l.t, err)
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0)}
	go server.Serve(listener)
	l.t.Cleanup(func() { server.Close() })
}

// startProvider starts a provider of tokens. The pages call it https://id.example.com.
func startProvider(t *testing.T) *jwttest.Issuer {
	issuer := jwttest.New("")
	server := httptest.NewServer(issuer)
	t.Cleanup(server.Close)
	issuer.URL = server.URL
	return issuer
}

// checkout copies the files of the repository that the pages use.
func checkout(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"announce", "internal/base/reach", "examples"} {
		if err := os.CopyFS(filepath.Join(dir, name), os.DirFS("../"+name)); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		text, err := os.ReadFile("../" + name)
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	must(t, os.WriteFile(filepath.Join(dir, ".curlrc"), []byte("silent\nshow-error\n"), 0o600)) // as on a terminal
	return dir
}

// startAgent starts an agent in dir, like `make run`, and waits until it is ready.
func startAgent(t *testing.T, dir, port string) *testutil.Process {
	t.Helper()
	link(t, dir, "agent", programs.Path(t, "agent"))
	return runAgent(t, dir, port)
}

// link links a program into the directory bin of dir.
func link(t *testing.T, dir, name, path string) {
	t.Helper()
	err := os.MkdirAll(filepath.Join(dir, "bin"), 0o700)
	if err == nil {
		err = os.Symlink(path, filepath.Join(dir, "bin", name))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// runAgent starts or restarts the agent of dir.
func runAgent(t *testing.T, dir, port string, flags ...string) *testutil.Process {
	t.Helper()
	cmd := exec.Command(programs.Path(t, "agent"), "run", "--data-dir", "grapevine-data",
		"--http", "127.0.0.1:"+port, "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0")
	cmd.Args, cmd.Dir = append(cmd.Args, flags...), dir
	p := run(t, cmd)
	awaitReady(t, p, port)
	return p
}

// awaitReady waits until a gateway is ready.
func awaitReady(t *testing.T, p *testutil.Process, port string) {
	t.Helper()
	p.Await(t, "the gateway is ready", func() bool {
		response, err := http.Get("http://127.0.0.1:" + port + "/ready")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
}

// portNames maps the ports that the pages show to free ports.
type portNames map[string]string

func names(t *testing.T, shown ...string) portNames {
	t.Helper()
	ports := portNames{}
	for _, name := range shown {
		ports[name] = freePort(t)
	}
	return ports
}

var portNumber = regexp.MustCompile(`\b\d{4}\b`)

func (p portNames) taken(text string) string {
	return portNumber.ReplaceAllStringFunc(text, func(shown string) string { return cmp.Or(p[shown], shown) })
}
