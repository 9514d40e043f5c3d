// Package kubernetes has the official conformance suite of Gateway API. `make conformance-kubernetes` compiles it, and
// internal/testing/kubetest/conformance runs it.
package kubernetes

import (
	"os"
	"testing"

	"sigs.k8s.io/gateway-api/conformance"
)

func TestConformance(t *testing.T) {
	// Without this, a plain go test would change whichever cluster the user's kubeconfig names.
	if os.Getenv("GRAPEVINE_CONFORMANCE") == "" {
		t.Skip("run make conformance-kubernetes")
	}
	conformance.RunConformance(t)
}
