package action_test

import (
	"context"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/steps/action"
)

// If a step redirects clients to a login page, the location is already a path for clients. Only a backend's own
// paths are restored.
func TestRestoreSkipsGatewayResponses(t *testing.T) {
	restore := action.NewRestore(route(t, "path=/shop/{**r},pathRemovePrefix=/shop,transforms.restorePaths=true"), nil)
	for destination, want := range map[string]string{"": "/login", "http://10.0.0.5:3000": "/shop/login"} {
		x := new(exchange.Exchange)
		x.Reset(context.Background())
		x.OriginalTarget, x.Destination = []byte("/shop/a"), destination
		x.Response.Status, x.Response.Fields = 302, fieldLines("Location: /login")
		restore.Response(x)
		if got := string(x.Response.Fields.Get("Location")); got != want {
			t.Errorf("answered by %q: %s; want %s", destination, got, want)
		}
	}
}
