package routing_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// Each route keeps its own limit, but together they would take hundreds of megabytes.
func TestLimitOfPatternsInOneWrite(t *testing.T) {
	var ops []kv.Op
	for i := range 200 {
		ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/routes/r", i)), []byte(`{"pathRegex":"/(?:abcdefghij){1000}","respond":{}}`)))
	}
	f := gatewaytest.Start(t, "")
	if err := f.Check(ops...); !strings.Contains(fmt.Sprint(err), "all routes together") {
		t.Errorf("200 routes: got %v", err)
	}
	if err := f.Check(ops[0]); err != nil {
		t.Errorf("one route: %v", err)
	}
}
