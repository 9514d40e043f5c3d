package packaging

import (
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

func render(t *testing.T, args ...string) (string, error) {
	t.Helper()
	testutil.UsesSources(t)
	testutil.Tool(t, "helm")
	cmd := exec.Command("helm", append([]string{"template", "./helm", "--namespace", "inner", "--api-versions", "gateway.networking.k8s.io/v1"}, args...)...)
	cmd.Env = []string{"HOME=" + t.TempDir()}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestChartValues(t *testing.T) {
	got, err := render(t, "--values", "testdata/internal.yaml", "--set", "metrics.serviceMonitor.enabled=true,edges.readOnly=true")
	if err != nil {
		t.Fatalf("%v: %s", err, got)
	}
	for part, want := range map[string]int{
		`annotations: {"scheme":"internal-only"}`:                         1,
		"--read-only-edges":                                               1,
		"kind: ServiceMonitor":                                            1,
		`grapevine.example/allow: "externalName,unverifiedTLS"`:           2,
		`grapevine.example/default-certificate: "inner/wildcard"`:         1,
		"--kubernetes-controller-name=grapevine.example/gateway-internal": 1,

		// both classes
		`name: "internal"`:                       2,
		`: "grapevine.example/gateway-internal"`: 2,

		// voters and edges
		"terminationGracePeriodSeconds: 85":   2,
		"{name: AGENT_GRACE, value: 30s}":     2,
		`"team":"platform"`:                   2,
		"example.com/note":                    2,
		"nodeSelector: ":                      2,
		"tolerations: ":                       2,
		"affinity: ":                          2,
		"priorityClassName: ":                 2,
		"--metrics=:9090":                     2,
		"--listener=b=http://:9002":           2,
		"{path: /health/ready, port: probes}": 2,
	} {
		if n := strings.Count(got, part); n != want {
			t.Errorf("%s occurs %d times, want %d", part, n, want)
		}
	}
}

func TestChartRefusesValues(t *testing.T) {
	for values, want := range map[string]string{
		"voter.replicas=5":                               "voter",
		"controller.allow={everything}":                  "allow",
		"controller.className=Upper":                     "className",
		"controller.internal.enabled=true":               "needs controller.enabled",
		"metrics.port=8080":                              "port",
		"metrics.serviceMonitor.enabled=true":            "needs metrics.enabled",
		`edges.podLabels.app\.kubernetes\.io/name=other`: "app.kubernetes.io/name",
		"graceSeconds=9,edges.env[0].name=AGENT_GRACE":   "remove it from env",
	} {
		if got, err := render(t, "--set", values); err == nil || !strings.Contains(got, want) {
			t.Errorf("%s: got %v, %.300s; want an error with %q", values, err, got, want)
		}
	}
}

func TestInternalServiceIsNotPublicByDefault(t *testing.T) {
	got, err := render(t, "--set", "controller.enabled=true,controller.internal.enabled=true,controller.internal.defaultCertificate=lan",
		"--set", "controller.internal.service.annotations.hostname=internal.example.com", "--show-only", "templates/internal.yaml")
	if err != nil {
		t.Fatalf("%v: %s", err, got)
	}
	testutil.Contains(t, got, "type: ClusterIP", `default-certificate: "inner/lan"`)
}
