package protocols_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
)

// trickle is a body without an end.
type trickle struct{}

func (trickle) Read(p []byte) (int, error) {
	time.Sleep(10 * time.Millisecond)
	return copy(p, "a"), nil
}

func TestBufferRequestBody(t *testing.T) {
	f := gatewaytest.Start(t, "")
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, r.ContentLength, n)
	})
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","bufferRequestBody":"20KiB"`, to))
	f.Put("gateway/routes/large", gatewaytest.Forwarding(`"path":"/large","bufferRequestBody":"100MiB"`, to))
	f.Put("gateway/routes/keyed", gatewaytest.Forwarding(`"path":"/keyed","bufferRequestBody":"1MiB","credentials":{"apiKey":{}}`, to))
	chunked := func(size int) io.Reader { return io.MultiReader(strings.NewReader(strings.Repeat("a", size))) }
	post := func(client *http.Client, path string, body io.Reader, want string) {
		t.Helper()
		response, err := client.Post("http://"+f.Address+path, "text/plain", body)
		gatewaytest.MustSucceed(t, err)
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		if got := fmt.Sprint(response.StatusCode, " ", string(text)); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
	http2 := gatewaytest.GrpcClient(t)
	for _, client := range []*http.Client{{Transport: &http.Transport{DisableKeepAlives: true}}, http2} {
		for _, size := range []int{0, 1, 4096, 20480} {
			post(client, "/r", chunked(size), fmt.Sprint(200, size, size))
		}
		post(client, "/r", chunked(20481), "413")
		post(client, "/r", strings.NewReader(strings.Repeat("a", 30000)), "200 30000 30000")
	}
	post(http2, "/keyed", trickle{}, "401")
	f.Put("gateway/config/edge", `{"maxInflightBytes":"16MiB"}`)
	post(http2, "/large", chunked(9<<20), "503")
	f.AwaitMetric(t, "grapevine_inflight_bytes{}", 0)
	post(http2, "/large", chunked(5<<20), "200")
	f.Put("gateway/config/timeouts", `{"clientBody":"200ms"}`)
	post(http2, "/r", trickle{}, "408")
}
