package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

// inTurn starts an agent that sends the responses in order, and then repeats the last one. For an empty response, it
// closes the connection.
func inTurn(t *testing.T, responses ...string) (address string) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		response := responses[min(int(requests.Add(1)), len(responses))-1]
		if response == "" {
			panic(http.ErrAbortHandler)
		}
		io.WriteString(w, response)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func TestWatchFlagPrintsChanges(t *testing.T) {
	t.Parallel()
	const (
		a = `{"name":"a","members":[{"node":"a"}],"clusters":[{"id":"a"}]}`
		b = `{"name":"b","members":[{"node":"b"}],"clusters":[{"id":"b"}]}`
	)
	for _, command := range []string{"status", "members", "clusters list"} {
		w := startWatch(t, inTurn(t, a, a, "", b), command+" --watch --interval 100ms -q -o name")
		for _, line := range []string{"a", "", "b"} {
			w.said(w.stdout, line)
		}
		w.interrupt()
		w.ends(130)
	}
}

func TestWatchPrintsEachEventOnce(t *testing.T) {
	address := inTurn(t, `{"events":[{"id":"a"},{"id":"b"}],"open":["b"]}`, "", `{"events":[{"id":"a"},{"id":"late"},{"id":"b"},{"id":"c"}]}`)
	w := startWatch(t, address, "events --open --watch -q -o name")
	for _, id := range []string{"b", "late", "c"} {
		w.said(w.stdout, id)
	}
	w.interrupt()
	w.ends(130)
}
