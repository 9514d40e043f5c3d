package backends_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
)

// If a route has the setting hold, its requests wait while the cluster has no destination. When a destination is
// available, the backend gets the waiting requests with their bodies.
func TestHold(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", `{"destinations":{}}`)
	f.Put("gateway/routes/held", `{"path":"/held","cluster":"c","hold":"5m"}`)
	f.Put("gateway/routes/brief", `{"path":"/brief","cluster":"c","hold":"1ms"}`)
	f.Get("/brief").WantProblem(t, 503, "no_destination")

	answers := make(chan string, 3)
	for i := range cap(answers) {
		go func() {
			response, err := http.Post("http://"+f.Address+"/held", "text/plain", strings.NewReader(fmt.Sprint("body ", i)))
			if err != nil {
				answers <- err.Error()
				return
			}
			defer response.Body.Close()
			body, _ := io.ReadAll(response.Body)
			answers <- fmt.Sprint(response.StatusCode, " ", string(body))
		}()
	}
	const held = `grapevine_upstream_held_total{cluster="c"}`
	for deadline := time.Now().Add(gatewaytest.WaitTimeout); ; time.Sleep(time.Millisecond) {
		if waiting, _ := f.Metric(held); waiting == 4 { // with the one to /brief
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("the requests don't wait")
		}
	}
	service := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(w, r.Body)
	})
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+service+`"}}`)
	got := map[string]bool{}
	for range cap(answers) {
		got[<-answers] = true
	}
	for i := range cap(answers) {
		if want := fmt.Sprint("200 body ", i); !got[want] {
			t.Errorf("no %q in %v", want, got)
		}
	}
}
