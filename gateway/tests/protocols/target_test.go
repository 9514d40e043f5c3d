package protocols_test

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func TestBackendsReceiveTheMatchedTarget(t *testing.T) {
	absolute := regexp.MustCompile(`^https?://gateway\.test`)
	for kind, begin := range gatewaytest.KindsOfBackends(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host+" "+r.RequestURI) }) {
		t.Run(kind, func(t *testing.T) {
			f := begin(t)
			const rest = `"cluster":"shop","pathPolicy":{"allow":["encodedSlash"],"keep":["emptySegment"]}}`
			f.Put("gateway/routes/all", `{"path":"/{**r}",`+rest)
			f.Put("gateway/routes/cut", `{"path":"/cut/{**r}","pathRemovePrefix":"/cut",`+rest)
			for _, target := range []string{"//public/admin", "//", "///a", "//a?", "//a%2Fb/%7e?x=%zz;y&|", "//user@host:1/a", "/a//b", "/a|b"} {
				for _, prefix := range []string{"", "/cut"} {
					if got := f.Get(prefix + target).Body; got != "gateway.test "+target {
						t.Errorf("%s: the backend got %s", prefix+target, got)
					}
				}
			}
			const unescaped = `//a|"b%2Fc?d`
			host, got, _ := strings.Cut(f.Get(unescaped).Body, " ")
			if host != "gateway.test" || absolute.ReplaceAllString(got, "") != unescaped {
				t.Errorf("%s: the backend got %s at %s", unescaped, got, host)
			}
		})
	}
}

func TestTargetsAboveASCII(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/%C3%BC","query":[{"name":"q","value":"ü"}],"respond":{"status":204}}`)
	for version, send := range f.Protocols(t) {
		if got := send([]string{":method: GET", ":scheme: https", ":authority: gateway.test", ":path: /ü?q=ü"}, nil); got != "204" {
			t.Errorf("HTTP/%s: got %s, want 204", version, got)
		}
	}
	if e, err := f.Gateway.Table().Explain(gateway.Question{URL: "/ü?q=ü"}); err != nil || e.Route != "r" || e.Path != "/%C3%BC" {
		t.Errorf("explained as %+v, %v", e, err)
	}
}
