package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

func testGunicorn(a *app) {
	a.need("gunicorn", "curl")
	socket, address := a.path("app.sock"), porttest.Reserve(a)
	// The port only shows that the socket is ready. With HOME, newer versions keep a socket of their own in the test's directory.
	startListening(a.T, address, "env", "HOME="+a.dir, "PYTHONDONTWRITEBYTECODE=1", "gunicorn", "--bind", "unix:"+socket, "--bind", address,
		"--threads", "4", "--timeout", "0", "--pythonpath", "testdata/apps", "wsgi:app")
	a.startGateway("--socket-root", a.dir)
	a.gateway.put("routes/app", fmt.Sprintf(`{"path":"/{**rest}","backends":["unix://%s"]}`, socket))
	large := writeFile(a.T, "large", []byte(strings.Repeat("0123456789abcdef", a.megabytes()<<16)))
	a.compare("http://localhost", []string{a.http, a.https}, func(origin, _ string) string {
		flags := []string{"--silent", "--show-error", "--fail", "--compressed", "--no-buffer", "--noproxy", "*", "--cacert", a.authority}
		if origin == "http://localhost" {
			flags = append(flags, "--unix-socket", socket)
		}
		curl := func(path string, args ...string) string {
			return a.run("", nil, "curl", append(append(flags, args...), origin+path)...)
		}
		got := curl("/form?q=Z%C3%BCrich", "--data-urlencode", "text=a&b=ü +", "--data", "empty=") +
			curl("/form", "--form", "name=a", "--form", "file=@"+large) +
			curl("/upload", "--upload-file", large) +
			curl("/upload", "--upload-file", large, "--header", "Transfer-Encoding: chunked") +
			fmt.Sprintln(checksumOf(strings.NewReader(curl(fmt.Sprint("/download?", a.megabytes())))))
		stream := exec.CommandContext(a.Context(), testutil.Tool(a, "curl"), append(flags, origin+"/stream")...)
		stream.SysProcAttr = testutil.Bound(&syscall.SysProcAttr{})
		out, err := stream.StdoutPipe()
		if err == nil {
			err = stream.Start()
		}
		if err != nil {
			a.Fatal(err)
		}
		lines := bufio.NewReader(out)
		first, _ := lines.ReadString('\n')
		got += first + curl("/continue") // only now does the application send the rest
		rest, _ := io.ReadAll(lines)
		return fmt.Sprint(got, string(rest), stream.Wait())
	}, "Zürich", "a&b=ü +", fmt.Sprintf("file: %d bytes", a.megabytes()<<20), "first\ncontinued\nlast\n<nil>")
}

func testPrometheus(a *app) {
	a.need("prometheus")
	chromium := npm.Chromium(a.T)
	pages := filepath.Join(npm.Compile(a, "browser", os.DirFS("testdata/browser")), "built/prometheus.js")
	start := func(name string, flags ...string) (origin string) {
		program := testutil.Tool(a, "prometheus")
		assets := filepath.Join(program, "../../share/prometheus/web")
		if _, err := os.Stat(assets); err != nil {
			testutil.Missing(a, "the test needs Debian's prometheus, with its pages")
		}
		address := porttest.Reserve(a)
		startListening(a.T, address, program, append(flags, "--web.listen-address", address, "--web.external-url", "/prometheus",
			"--web.local-assets", assets, "--storage.tsdb.path", a.path(name), "--config.file", writeFile(a.T, "config.yml", []byte("{}")))...)
		return "http://" + address
	}
	// One server has the prefix in its paths. The other only writes it into links.
	whole, stripped := start("whole"), start("stripped", "--web.route-prefix", "/")
	a.startGateway()
	a.gateway.put("routes/whole", fmt.Sprintf(`{"hosts":["whole.localhost"],"path":"/prometheus/{**rest}","backends":[%q]}`, whole))
	a.gateway.put("routes/stripped", fmt.Sprintf(`{"hosts":["stripped.localhost"],"path":"/prometheus/{**rest}","backends":[%q],
		"pathRemovePrefix":"/prometheus"}`, stripped))
	through := []string{strings.Replace(a.http, "127.0.0.1", "whole.localhost", 1), strings.Replace(a.https, "127.0.0.1", "stripped.localhost", 1)}
	a.compare(whole, through, func(origin, _ string) string {
		return a.run("", []string{"CHROMIUM=" + chromium, "HTTP_PORT=0", "ORIGIN=" + origin}, "node", "--test-reporter=spec", "--test-reporter-destination=stderr", pages)
	}, "200 /prometheus/classic/targets", "result: 42")
}
