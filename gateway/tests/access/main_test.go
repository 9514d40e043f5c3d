package access_test

import (
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestMain(m *testing.M) { gatewaytest.Main(m) }
