package routing_test

import (
	"os"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func TestAbsoluteLinksAndPrivatePages(t *testing.T) {
	dir := t.TempDir()
	gatewaytest.MustSucceed(t, os.MkdirAll(dir+"/release/v2", 0o755))
	for _, name := range []string{"/release/v2/index.html", "/release/.env", "/outside"} {
		gatewaytest.MustSucceed(t, os.WriteFile(dir+name, nil, 0o644))
	}
	for link, target := range map[string]string{
		"/current": "/release", "/release/a": "/release/v2", "/release/b": "/current/v2", "/release/env": "/release/.env", "/release/out": "/release/../outside",
	} {
		gatewaytest.MustSucceed(t, os.Symlink(dir+target, dir+link))
	}
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{FileRoots: []string{dir}})
	f.Put("gateway/routes/r", `{"path":"/{**rest}","static":{"directory":"`+dir+`/current","cacheControl":"Private, max-age=9"}}`)
	f.WantStatus("/env", 404)
	f.WantStatus("/out", 404)
	for _, path := range []string{"/a/", "/b/index.html"} {
		if got := f.WantStatus(path, 200).Header.Get("Cache-Control"); got != "no-cache, private" {
			t.Errorf("%s: got %q", path, got)
		}
	}
}
