package routing_test

import (
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestCacheBesideOtherRoutesAndChanges(t *testing.T) {
	f, to := gatewaytest.Start(t, ""), gatewaytest.Backend(t, "site")
	f.Put("gateway/consumers/ann", `{"keys":["`+gatewaytest.KeyHash("1")+`"]}`)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+to+`"}}`)
	f.Routes(map[string]string{
		"read":  `{"path":"/a","methods":["GET"],"cluster":"c","cache":{"lifetime":"1h","query":["page"]}}`,
		"write": gatewaytest.Forwarding(`"path":"/a","methods":["PUT"],"credentials":{"apiKey":{"query":"key"}}`, to),
		"other": gatewaytest.Forwarding(`"path":"/a","methods":["POST"]`, gatewaytest.Backend(t, "other")),
	})
	wantHit := func(after string, want bool) {
		t.Helper()
		if got := f.Get("/a").Header.Get("Cache-Status"); strings.Contains(got, "hit") != want {
			t.Errorf("after %s: %s", after, got)
		}
	}
	wantHit("the start", false)
	f.Ask("POST", "/a")
	f.Ask("PUT", "/a")
	wantHit("a write to another backend, and a refused one", true)
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+to+`"},"resilience":{"timeout":"1m"}}`)
	wantHit("a new timeout", true)
	f.Ask("PUT", "/a?key=1")
	wantHit("a write", false)
	if got := f.Get("/a?topic=7", "Accept: text/event-stream").Seen(t).Target; got != "/a?topic=7" {
		t.Errorf("a stream has the target %s", got)
	}
}
