//go:build linux

// Conformance runs the official conformance suite of Gateway API against an agent. `make conformance-kubernetes` builds
// the programs, and starts it.
//
// Everything runs in a new network namespace: a real API server, the controllers that create Pods and EndpointSlices, a
// stand-in for the kubelet, the agent and the suite. The suite is a program of the module conformance/kubernetes, so that
// this module doesn't depend on client-go.
package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/kubetest"
)

var (
	flags  = flag.NewFlagSet("conformance", flag.ExitOnError)
	agent  = flags.String("agent", "", "path of the agent")
	suite  = flags.String("suite", "", "path of the suite's test binary")
	echo   = flags.String("echo", "", "path of the suite's echo-basic")
	crds   = flags.String("crds", "", "directory with the CRDs of Gateway API")
	out    = flags.String("out", "", "directory for the report and the logs")
	tests  = flags.String("tests", "", "run only the tests whose whole name matches this regular expression, without a report")
	wait   = flags.Int("wait", 20, "seconds that a test waits for a status or a response")
	update = flags.String("update", "", "write the results into this page of the manual")
)

const (
	class = "grapevine"
	// kubetest makes these addresses local.
	gatewayAddresses = "192.0.2.128/25"
	usableAddress    = "192.0.2.250"
	unusableAddress  = "192.0.2.10"
)

func main() {
	flags.Parse(os.Args[1:])
	flag.CommandLine.Parse(nil) // so that package testing ignores our flags
	kubetest.Main(run)
}

func run(t *testing.T) {
	reportFile := filepath.Join(*out, "report.yaml")
	must(t, os.MkdirAll(*out, 0o755))
	must(t, os.RemoveAll(reportFile))
	startCluster(t)

	args := []string{
		"-test.v", "-test.timeout=30m", "-test.parallel=8", // subtests mostly wait
		"-disable-parallel-tests", // the ReferenceGrants of one test would permit what another expects to be refused
		"-gateway-class", class, "-conformance-profiles", httpProfile + "," + grpcProfile, "-cleanup-base-resources=false",
		"-usable-address", usableAddress, "-unusable-address", unusableAddress, "-timeout-config-overrides", timeouts(),
	}
	if *tests != "" {
		args = append(args, "-test.run", "/^("+*tests+")$")
	} else {
		// The suite requires these fields, but we don't submit the report.
		args = append(args, "-report-output", reportFile, "-organization=grapevine", "-project=grapevine", "-url=none", "-contact=none", "-version=devel")
	}
	t.Setenv("GRAPEVINE_CONFORMANCE", "1")
	fmt.Println("The suite is running. Logs are in", *out)
	err := start(t, "suite", *suite, args...).Wait()
	if *tests == "" {
		judge(t, reportFile) // the suite also fails for a single extended test
		return
	}
	log, _ := os.ReadFile(filepath.Join(*out, "suite.log"))
	results := regexp.MustCompile(`(?m)^    --- \w+: .*\n`).FindAllString(string(log), -1)
	fmt.Print(strings.Join(results, ""))
	must(t, err)
	if len(results) == 0 {
		t.Fatalf("no test matches %q", *tests)
	}
}

// startCluster returns when the agent has accepted the GatewayClass, whose status tells the suite which features to test.
func startCluster(t *testing.T) {
	server := kubetest.Start(t)
	t.Setenv("KUBECONFIG", server.Kubeconfig)
	server.Kubectl("", "create", "-f", *crds)
	server.Kubectl("", "wait", "--for=condition=Established", "crd", "--all")
	start(t, "controllers", "kube-controller-manager", "--kubeconfig", server.Kubeconfig, "--secure-port=0", "--leader-elect=false",
		"--kube-api-qps=200", "--controllers=deployment,replicaset,endpointslice,serviceaccount,namespace,garbagecollector")
	startKubelet(t, server)
	start(t, "agent", *agent, append(agentArgs(), "--data-dir", t.TempDir())...)
	server.Apply(`{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: ` + class + `}, spec: {controllerName: grapevine.example/gateway}}`)
	server.Kubectl("", "wait", "--for=condition=Accepted", "--timeout=1m", "gatewayclass", class)
}

// agentArgs ends with the arguments that follow our own flags.
func agentArgs() []string {
	return append([]string{"run", "--kubernetes-controller", "--kubernetes-addresses", gatewayAddresses}, flags.Args()...)
}

// timeouts shortens the suite's waits of up to five minutes, which failing tests use up.
func timeouts() string {
	overrides := "NamespacesMustBeReady:60"
	for _, name := range strings.Fields(`GatewayMustHaveAddress GatewayMustHaveCondition GatewayStatusMustHaveListeners
		GatewayListenersMustHaveConditions ListenerSetMustHaveCondition ListenerSetListenersMustHaveConditions GWCMustBeAccepted
		HTTPRouteMustNotHaveParents HTTPRouteMustHaveCondition RouteMustHaveParents MaxTimeToConsistency LatestObservedGenerationSet`) {
		overrides += fmt.Sprintf(";%s:%d", name, *wait)
	}
	return overrides
}

// start runs a program until the end of the test, with its output in NAME.log.
func start(t *testing.T, name, program string, args ...string) *exec.Cmd {
	log, err := os.Create(filepath.Join(*out, name+".log"))
	must(t, err)
	defer log.Close()
	cmd := command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	must(t, cmd.Start())
	t.Cleanup(func() { kill(cmd) })
	return cmd
}

func command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // an interrupted run has no cleanup
	return cmd
}

func kill(cmd *exec.Cmd) {
	cmd.Process.Kill()
	cmd.Wait()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
