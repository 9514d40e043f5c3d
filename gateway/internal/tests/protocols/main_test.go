package protocols_test

import (
	"testing"

	"grapevine/gateway/internal/gatewaytest"
)

func TestMain(m *testing.M) {
	gatewaytest.Paced = true
	gatewaytest.Main(m)
}
