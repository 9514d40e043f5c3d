package examples

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

var nginxBlock = regexp.MustCompile("(?s)```nginx\n(.*?)```")

// temporaryPaths replaces directories that only root can create. nginx resolves these paths below its prefix.
const temporaryPaths = "client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;\n"

// docs/guides/migrate.md#nginx shows a configuration for nginx, and an equivalent configuration for the gateway. nginx and
// the gateway respond in the same way.
func TestComingFromNginx(t *testing.T) {
	t.Parallel()
	testutil.Tool(t, "nginx")
	page, err := os.ReadFile(guides + "migrate.md")
	if err != nil {
		t.Fatal(err)
	}
	dir, backends := t.TempDir(), names(t, "9000", "9001")
	echo := run(t, exec.Command(programs.Path(t, "echo"), "127.0.0.1:"+backends["9000"], "127.0.0.1:"+backends["9001"]))
	for _, port := range backends {
		awaitAnswer(t, echo, "http://127.0.0.1:"+port) // if a backend refused the first connection, nginx would stop using it
	}
	var ports []string
	for _, side := range []struct {
		block            *regexp.Regexp
		file, head, tail string
		command          func(file string) *exec.Cmd
	}{
		{nginxBlock, "nginx.conf", "pid nginx.pid; events {} http { access_log off;\n" + temporaryPaths, "}\n", func(file string) *exec.Cmd {
			return exec.Command("nginx", "-p", dir, "-c", file, "-e", "stderr", "-g", "daemon off; master_process off;")
		}},
		{yamlBlock, "shop.yaml", "", "", func(file string) *exec.Cmd {
			return exec.Command(programs.Path(t, "agent"), "run", "--dev", "--config", file, "--admin", "127.0.0.1:0")
		}},
	} {
		own := names(t, "8080")
		own["9000"], own["9001"] = backends["9000"], backends["9001"]
		text := own.taken(string(side.block.FindSubmatch(page)[1]))
		// Listen only on the loopback address, so that other hosts can't reach the ports.
		text = regexp.MustCompile(`(listen |http: ":)`+own["8080"]).ReplaceAllStringFunc(text, func(string) string {
			if side.file == "nginx.conf" {
				return "listen 127.0.0.1:" + own["8080"]
			}
			return `http: "127.0.0.1:` + own["8080"]
		})
		file := filepath.Join(dir, side.file)
		if err := os.WriteFile(file, []byte(side.head+text+side.tail), 0o600); err != nil {
			t.Fatal(err)
		}
		awaitAnswer(t, run(t, side.command(file)), "http://127.0.0.1:"+own["8080"])
		ports = append(ports, own["8080"])
	}
	for _, path := range []string{"/", "/cart?id=1", "/api/items/7?x=%2F", "/old", "/older"} {
		if nginx, ours := reaction(t, ports[0], path), reaction(t, ports[1], path); nginx != ours {
			t.Errorf("%s: nginx has %+v, and the gateway %+v", path, nginx, ours)
		}
	}
}

// reacted is the result of a request to a proxy: the request that the backend received, or the proxy's own response.
type reacted struct {
	Target, Host string
	status       int
	location     string // path in the header Location
}

func reaction(t *testing.T, port, path string) (r reacted) {
	t.Helper()
	request, err := http.NewRequest("GET", "http://127.0.0.1:"+port+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Host = "shop.example.com"
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if response.StatusCode == http.StatusOK {
		if err := json.Unmarshal(body, &r); err != nil {
			t.Fatalf("%s: %v", body, err)
		}
	}
	if location, err := url.Parse(response.Header.Get("Location")); err == nil {
		r.location = location.Path
	}
	r.status = response.StatusCode
	return r
}
