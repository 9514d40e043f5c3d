package gateway_test

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func injected(fields string) string {
	return `"fault":{` + fields + `,"percent":100,"until":"2999-01-01T00:00:00Z"}`
}

func TestInjectedErrorsSpareTheBackend(t *testing.T) {
	f, b := start(t, ""), newStatusBackend(t)
	f.put("gateway/clusters/c", clusterWithBreaker("", b.url))
	f.put("gateway/routes/r", `{"path":"/r","cluster":"c",`+injected(`"status":503`)+`}`)
	for range 10 {
		f.get("/r").wantProblem(t, 503, "fault_injected")
	}
	if c, _ := f.gateway.Table().Cluster("c"); c.Breaker.State != "closed" || c.Breaker.Failures > 0 || c.Destinations[0].Failure != nil || b.calls.Load() > 0 {
		t.Errorf("the cluster is %+v, and has received %d requests", c, b.calls.Load())
	}
	testutil.Contains(t, fmt.Sprint(f.explain("/r").Steps), "100% of the requests receive 503, until 2999-01-01T00:00:00Z")
	testutil.Contains(t, fmt.Sprint(f.gateway.Table().Lint()), "is in effect")
	f.wantMetric(`grapevine_faults_injected_total{kind="status",route="r"}`, 10)
}

func TestFaultsFollowTheAccessChecks(t *testing.T) {
	f := start(t, "")
	for _, target := range []string{`"respond":{}`, `"backends":["` + testutil.RefusingURL() + `"]`} {
		f.put("gateway/routes/r", `{"path":"/r",`+target+`,"credentials":{"apiKey":{}},`+injected(`"status":500`)+`}`)
		f.put("gateway/consumers/app", `{"keys":["`+keyHash("k")+`"],"routes":["r"]}`)
		f.get("/r").wantProblem(t, 401, "credentials_missing")
		f.get("/r", "X-API-Key: k").wantProblem(t, 500, "fault_injected")
	}
}

func TestInjectedDelayEndsWithTheClient(t *testing.T) {
	f := start(t, "")
	f.put("gateway/routes/r", `{"path":"/r","respond":{},`+injected(`"delay":"5m"`)+`}`)
	conn, err := net.Dial("tcp", f.address)
	mustSucceed(t, err)
	fmt.Fprint(conn, "GET /r HTTP/1.1\r\nHost: a\r\n\r\n")
	f.awaitMetric(t, `grapevine_faults_injected_total{kind="delay",route="r"}`, 1)
	conn.Close()
	f.awaitMetric(t, `grapevine_requests_total{class="499",route="r"}`, 1)
}

func TestFaultsInGRPC(t *testing.T) {
	f, client := start(t, ""), grpcClient(t)
	for fields, want := range map[string]string{`"status":503`: "14", `"status":429`: "8", `"delay":"5m"`: "4"} {
		f.put("gateway/routes/r", `{"path":"/r","backends":["`+testutil.RefusingURL()+`"],`+injected(fields)+`}`)
		r, err := http.NewRequest("POST", "http://"+f.address+"/r", nil)
		mustSucceed(t, err)
		r.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "Grpc-Timeout": {"10m"}}
		response, err := client.Do(r)
		mustSucceed(t, err)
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
