package backends_test

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestInjectedErrorsSpareTheBackend(t *testing.T) {
	f, b := gatewaytest.Start(t, ""), newStatusBackend(t)
	f.Put("gateway/clusters/c", gatewaytest.ClusterWithBreaker("", b.url))
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"c",`+gatewaytest.Injected(`"status":503`)+`}`)
	for range 10 {
		f.Get("/r").WantProblem(t, 503, "fault_injected")
	}
	if c, _ := f.Gateway.Table().Cluster("c"); c.Breaker.State != "closed" || c.Breaker.Failures > 0 || c.Destinations[0].Failure != nil || b.calls.Load() > 0 {
		t.Errorf("the cluster is %+v, and has received %d requests", c, b.calls.Load())
	}
	testutil.Contains(t, fmt.Sprint(f.Explain("/r").Steps), "100% of the requests receive 503, until 2999-01-01T00:00:00Z")
	testutil.Contains(t, fmt.Sprint(f.Gateway.Table().Lint()), "is in effect")
	f.WantMetric(`grapevine_faults_injected_total{kind="status",route="r"}`, 10)
}

func TestFaultsFollowTheAccessChecks(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for _, target := range []string{`"respond":{}`, `"backends":["` + testutil.RefusingURL() + `"]`} {
		f.Put("gateway/routes/r", `{"path":"/r",`+target+`,"credentials":{"apiKey":{}},`+gatewaytest.Injected(`"status":500`)+`}`)
		f.Put("gateway/consumers/app", `{"keys":["`+gatewaytest.KeyHash("k")+`"],"routes":["r"]}`)
		f.Get("/r").WantProblem(t, 401, "credentials_missing")
		f.Get("/r", "X-API-Key: k").WantProblem(t, 500, "fault_injected")
	}
}

func TestInjectedDelayEndsWithTheClient(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},`+gatewaytest.Injected(`"delay":"5m"`)+`}`)
	conn, err := net.Dial("tcp", f.Address)
	gatewaytest.MustSucceed(t, err)
	fmt.Fprint(conn, "GET /r HTTP/1.1\r\nHost: a\r\n\r\n")
	f.AwaitMetric(t, `grapevine_faults_injected_total{kind="delay",route="r"}`, 1)
	conn.Close()
	f.AwaitMetric(t, `grapevine_requests_total{class="499",route="r"}`, 1)
}

func TestFaultsInGRPC(t *testing.T) {
	f, client := gatewaytest.Start(t, ""), gatewaytest.GrpcClient(t)
	for fields, want := range map[string]string{`"status":503`: "14", `"status":429`: "8", `"delay":"5m"`: "4"} {
		f.Put("gateway/routes/r", `{"path":"/r","backends":["`+testutil.RefusingURL()+`"],`+gatewaytest.Injected(fields)+`}`)
		r, err := http.NewRequest("POST", "http://"+f.Address+"/r", nil)
		gatewaytest.MustSucceed(t, err)
		r.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "Grpc-Timeout": {"10m"}}
		response, err := client.Do(r)
		gatewaytest.MustSucceed(t, err)
		response.Body.Close()
		if h := response.Header; h.Get("Grpc-Status") != want || !strings.HasPrefix(h.Get("Grpc-Message"), "fault_injected: ") {
			t.Errorf("%s: got %v, want the status %s", fields, h, want)
		}
	}
}

func TestInvalidInjection(t *testing.T) {
	for fault, want := range map[string]string{
		`{"status":503,"percent":1}`:                                "fault.until",
		`{"percent":1,"until":"2999-01-01T00:00:00Z"}`:              "give a delay",
		`{"status":200,"percent":1,"until":"2999-01-01T00:00:00Z"}`: "fault.status",
	} {
		_, err := spec.Decode("gateway/routes/r", []byte(`{"path":"/r","respond":{},"fault":`+fault+`}`), spec.FormJSON)
		testutil.Contains(t, fmt.Sprint(err), want)
	}
}
