package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/service/rolloutservice"
)

// The operator's Ctrl-C, or a pipeline that is canceled, must neither promote nor abort.
func TestInterruptLeavesTheCanaryRunning(t *testing.T) {
	t.Parallel()
	polled := make(chan struct{})
	var requests atomic.Int32
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path != "/v1/canary" {
			t.Errorf("unexpected request: %s %s", r.Method, r.URL)
		}
		if requests.Add(1) == 2 { // the first request comes before the wait
			close(polled)
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(rolloutservice.RolloutStatus{Rev: "1.2", Running: &rolloutservice.Rollout{ID: "a", Rev: "1.2", Deadline: time.Now().Add(time.Hour)}})
	}))
	defer agent.Close()
	w := startWatch(t, agent.Listener.Addr().String(), "canary status --await")
	<-polled
	w.interrupt()
	w.said(w.stderr, "the canary continues; agent canary status shows it, and agent canary abort ends it")
	w.ends(130)
}
