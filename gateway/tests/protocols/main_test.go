package protocols_test

import (
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestMain(m *testing.M) {
	gatewaytest.Paced = true
	gatewaytest.Main(m)
}
