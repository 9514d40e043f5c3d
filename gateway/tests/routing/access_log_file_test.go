package routing_test

import (
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/accesslog"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func startWithLogFile(t *testing.T, path string) *gatewaytest.Fixture {
	log, err := accesslog.Open(path)
	gatewaytest.MustSucceed(t, err)
	done := make(chan error)
	go func() { done <- log.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	return gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{AccessLog: log})
}

// loggedUpTo returns the content of a file once it has a text.
func loggedUpTo(t *testing.T, path, last string) string {
	t.Helper()
	for deadline := time.Now().Add(gatewaytest.WaitTimeout); ; time.Sleep(10 * time.Millisecond) {
		text, _ := os.ReadFile(path)
		if strings.Contains(string(text), last) {
			return string(text)
		}
		if time.Now().After(deadline) {
			t.Fatalf("%q is not in:\n%s", last, text)
		}
	}
}

func TestLoggedHeadersAndSkippedRoutes(t *testing.T) {
	path := filepath.Join(t.TempDir(), "access.log")
	f := startWithLogFile(t, path)
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "https://ann:secret@a.test/next#secret")
		w.Header().Set("Set-Cookie", "a=secret")
	})
	f.Put("gateway/routes/earlier", `{"path":"/keyed","respond":{},"credentials":{"apiKey":{"header":"X-Earlier"}}}`)
	f.Put("gateway/config/logging", `{"access":{"skipRoutes":["e*"],"responseHeaders":["Location","Set-Cookie"],
		"requestHeaders":["X-Own","X-Absent","Cookie","Proxy-Authorization","Referer","x-earlier","X-Later","X-Real-Ip"]}}`)
	f.Routes(map[string]string{
		"later": `{"path":"/later","respond":{},"credentials":{"apiKey":{"header":"X-Later"}}}`,
		"echo":  `{"path":"/skipped","respond":{}}`,
		"shop":  gatewaytest.Forwarding(`"path":"/shop","transforms":{"request":{"set":{"X-Own":"secret","X-Absent":"secret"}}}`, to),
	})
	f.Get("/skipped")
	f.Get("/keyed")
	loggedUpTo(t, path, "/keyed")
	f.Get("/shop", `X-Own: a"`, "X-Own: b", "Cookie: secret", "Proxy-Authorization: secret", "Referer: /a?secret", "X-Earlier: secret", "X-Later: secret")
	const want = `"requestHeaders":{"X-Own":"a\", b","Cookie":"***","Proxy-Authorization":"***","Referer":"/a?***","x-earlier":"***","X-Later":"***"},` +
		`"responseHeaders":{"Location":"https://***@a.test/next#***","Set-Cookie":"***"}}`
	if got := loggedUpTo(t, path, "/shop"); !strings.Contains(got, want) || strings.Contains(got, "/skipped") {
		t.Errorf("got %s", got)
	}
	gatewaytest.MustSucceed(t, os.Rename(path, path+".1"))
	f.Get("/rotated")
	loggedUpTo(t, path, "/rotated")
}

func TestFullDiskCountsLostLines(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	f := startWithLogFile(t, "/dev/full")
	for range 20 {
		f.WantStatus("/", 404)
	}
	f.AwaitMetric(t, "grapevine_access_log_dropped_total{}", 20)
}

func TestCombinedLog(t *testing.T) {
	path := filepath.Join(t.TempDir(), "access.log")
	f := startWithLogFile(t, path)
	f.Put("gateway/config/logging", `{"access":{"format":"combined"}}`)
	service := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Name", `a [b] "`) })
	f.Put("gateway/routes/r", `{"path":"/{**rest}","respond":{"body":"hello"},"forwardAuth":{"url":"`+service+`","principalHeader":"Name"}}`)
	f.Get(`/a"b?k=secret&secret&secret==`, "Referer: http://a.test/?secret", "User-Agent: x\" \\\t")
	want := regexp.MustCompile(`^\Q127.0.0.1 - a\x20\x5Bb\x5D\x20\x22 [\E[^]]+\Q] "GET /a\x22b?k=***&***&*** HTTP/1.1" 200 5 "http://a.test/?***" "x\x22 \x5C"\E\n$`)
	if got := loggedUpTo(t, path, "\n"); !want.MatchString(got) {
		t.Errorf("got %s", got)
	}
	testutil.Tool(t, "goaccess")
	out, err := exec.Command("goaccess", path, "--no-global-config", "--log-format=COMBINED", "-o", "json").Output()
	var report struct{ General map[string]any }
	if json.Unmarshal(out, &report) != nil || report.General["valid_requests"] != 1.0 || report.General["bandwidth"] != 5.0 {
		t.Errorf("GoAccess: %v: %.400s", err, out)
	}
}
