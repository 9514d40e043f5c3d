package cli

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/agent/operation"
	"grapevine/agent/service/maintenanceservice"
)

func TestCommandNamesTheGatewayThatAnswers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(operation.GatewayHeader, "edge-2")
		_ = json.NewEncoder(w).Encode(maintenanceservice.MaintenanceChange{Cluster: "shop", Rev: "1.7", Applied: operation.Applied{Nodes: 1, Of: 1, Ms: 3}})
	}))
	defer server.Close()
	// With --strict, the command sends two requests.
	r := call("", "maintenance", "on", "shop", "--strict", "--addr", server.URL)
	if strings.Count(r.stderr, "this node runs no gateway, so edge-2 answers\n") != 1 || !strings.Contains(r.stderr, "revision 7, live on edge-2") {
		t.Errorf("%+v", r)
	}
}
