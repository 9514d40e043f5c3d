package backends_test

import (
	"io"
	"net/http"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

func TestInFlightIncludesFormerDestinations(t *testing.T) {
	f := gatewaytest.Start(t, "")
	old, now := gatewaytest.NewHeldBackend(t), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", old.URL))
	first := f.Occupy(old, "/r")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", now.URL))
	second := f.Occupy(now, "/r")
	for cluster, want := range map[string]int64{"r": 2, "": 2, "other": 0} {
		if got := f.Gateway.Table().InFlight(cluster); got != want {
			t.Errorf("cluster %q: got %d, want %d", cluster, got, want)
		}
	}
	if listed, _ := f.Gateway.Table().Cluster("r"); listed.InFlight != 2 {
		t.Errorf("the list of clusters shows %d requests, want 2", listed.InFlight)
	}
	close(old.Release)
	close(now.Release)
	<-first
	<-second
	if got := f.Gateway.Table().InFlight("r"); got != 0 {
		t.Errorf("after the responses: got %d", got)
	}
}

func TestNoAttemptBeginsDuringMaintenance(t *testing.T) {
	f, auth := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","forwardAuth":{"url":"`+auth.URL+`"}`, gatewaytest.Backend(t, "a")))
	end := f.Begin("/r")
	<-auth.Began
	f.Put("gateway/maintenance", `{"enabled":true}`)
	close(auth.Release)
	end().WantProblem(t, 503, "maintenance")
}

func TestEndStreamsCompletesAnEventStream(t *testing.T) {
	f := gatewaytest.Start(t, "")
	address, _ := gatewaytest.StreamBackend(t)
	f.Put("gateway/routes/r", gatewaytest.Route("/s", address))
	request, _ := http.NewRequest("GET", "http://"+f.Address+"/s", nil)
	request.Header.Set("Accept", "text/event-stream")
	response, err := (&http.Client{Timeout: gatewaytest.WaitTimeout}).Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	f.Put("gateway/maintenance/r", `{"enabled":true,"grace":"1h","endStreams":true}`)
	if _, err := io.ReadAll(response.Body); err != nil {
		t.Errorf("the stream has ended with %v", err)
	}
	testutil.Eventually(t, "the cluster is idle", func() bool { return f.Gateway.Table().InFlight("r") == 0 })
}
