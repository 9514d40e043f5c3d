package nodeauth_test

import (
	"testing"

	"grapevine/agent/nodeauth"
)

func TestWithoutSecret(t *testing.T) {
	for setting, want := range map[string]string{
		"vt1.AQAAAGcXk3PzQ-u7RmV0_YtHsLw9KdE2":  "vt1.***",
		"gva1.ci.K5GZ4XW2N7QHT3BM6DRVJ2YFLA":    "gva1.ci.***",
		"ec2-203-0-113-25-eu-central-1.example": "ec2-203-0-113-25-eu-central-1.example",
	} {
		if got := nodeauth.WithoutSecret(setting); got != want {
			t.Errorf("%s: got %s, want %s", setting, got, want)
		}
	}
}
