package backends_test

import (
	"net/http"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
)

func TestOnlyWaitingGETsAreRedirected(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{"plain": "", "cached": `,"cache":{"lifetime":"1m"}`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, backend := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
			f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/{**rest}","pathPrefix":"/v1","cors":{"origins":["https://app.test"]}`+settings, backend.URL))
			polls, stop := f.Gateway.WatchLongPolls()
			defer stop()
			written := make(chan int, 1)
			go func() { written <- f.Ask(http.MethodPost, "/write").StatusCode }()
			<-backend.Began

			for target, location := range map[string]string{"/poll?since=7": "/poll?since=7", "//other.test/poll": "/.//other.test/poll"} {
				end := f.Begin(target, "Origin: https://app.test")
				<-backend.Began
				if n := polls.Redirect(func(*exchange.Request) bool { return false }); n != 0 {
					t.Errorf("%d requests at other addresses were redirected", n)
				}
				polls.Redirect(func(*exchange.Request) bool { return true })
				got := end()
				if got.StatusCode != http.StatusTemporaryRedirect {
					t.Fatalf("%s: got %d %s, want 307", target, got.StatusCode, got.Body)
				}
				for header, want := range map[string]string{"Location": location, "Cache-Control": "no-store", "Access-Control-Allow-Origin": "https://app.test"} {
					if value := got.Header.Get(header); value != want {
						t.Errorf("%s: %s is %q, want %q", target, header, value, want)
					}
				}
			}
			close(backend.Release)
			if status := <-written; status != http.StatusOK {
				t.Errorf("the POST got %d, want 200", status)
			}
		})
	}
}
