package backends_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/telemetry/tail"
)

// endingWith starts a gRPC backend. header is the name of its status, which may be a trailer.
func endingWith(t *testing.T, header, status string) string {
	return gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		if strings.HasPrefix(header, gatewaytest.Trailer) {
			w.(http.Flusher).Flush()
		}
		w.Header().Set(header, status)
	})
}

func TestGRPCStatusOfBackends(t *testing.T) {
	for _, header := range []string{"Grpc-Status", gatewaytest.Trailer + "Grpc-Status"} {
		sick, healthy := endingWith(t, header, "14"), endingWith(t, header, "0")
		for settings, want := range map[string]int{
			`"resilience":{"circuitBreaker":{}}`:                         15,
			`"health":{"passive":{"failureGrpcStatus":["INTERNAL"]}}`:    15,
			`"health":{"passive":{"failureGrpcStatus":["UNAVAILABLE"]}}`: 5,
			`"resilience":{"circuitBreaker":{"failureGrpcStatus":["UNAVAILABLE"],"failureThreshold":3,"minimumThroughput":5,"sampling":"1h","breakDuration":"1h"}}`: 3,
		} {
			t.Run(header+settings, func(t *testing.T) {
				f := gatewaytest.Start(t, "")
				f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q,"b":%q},"loadBalancing":"roundRobin",%s}`, sick, healthy, settings))
				f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
				for range 30 {
					f.GrpcStatus("/r", nil)
				}
				f.WantMetric(`grapevine_upstream_grpc_errors_total{cluster="c",status="UNAVAILABLE"}`, float64(want))
				failures, err := f.Gateway.Tail(tail.Request{Limit: 100, Filter: tail.Filter{Status: "200"}})
				if err != nil || len(failures.Requests) == 0 || failures.Requests[0].GRPCStatus != "UNAVAILABLE" {
					t.Errorf("recent failures: %+v, %v", failures, err)
				}
			})
		}
	}
}
