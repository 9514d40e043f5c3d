package nodecmd

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent/service/discoveryservice/consul"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
)

// ofKubernetes matches the variables that Kubernetes sets in every pod if there is a service named agent, consul or consul-NAME.
var ofKubernetes = regexp.MustCompile(`^(AGENT|CONSUL\w*)_(PORT|SERVICE_HOST|SERVICE_PORT)(_|$)`)

// strayVariables returns a notice for each variable that starts with AGENT_ but is not a setting: most likely a typo.
func strayVariables(environ []string) (notices []string) {
	var known []string
	for _, f := range command.GlobalFlags {
		known = append(known, f.EnvVars...)
	}
	for _, f := range runFlags() {
		known = append(known, command.EnvVariable(f.Name))
	}
	for _, setting := range environ {
		name, value, _ := strings.Cut(setting, "=")
		if !strings.HasPrefix(name, command.EnvVariable("")) || value == "" || slices.Contains(known, name) || ofKubernetes.MatchString(name) {
			continue
		}
		notices = append(notices, name+" is not a setting"+spec.DidYouMean(name, slices.Values(known)))
	}
	slices.Sort(notices)
	return notices
}

// overriddenVariables returns a notice for each variable that loses to a flag. It shows no values, which may be secret.
func overriddenVariables(c *urfave.Context) (notices []string) {
	rivals := map[string]string{"config": "config-dir", "config-dir": "config"}
	for _, f := range runFlags() {
		name := f.Name
		given := fmt.Sprint(c.Value(name))
		if f.Repeated {
			given = strings.Join(c.StringSlice(name), ",")
		}
		if !c.IsSet(name) || given == "" {
			continue
		}
		variables := []string{command.EnvVariable(name)}
		if rival, has := rivals[name]; has {
			variables = append(variables, command.EnvVariable(rival))
		}
		for _, variable := range variables {
			if value := os.Getenv(variable); value != "" && value != given {
				notices = append(notices, variable+" has no effect, because --"+name+" takes precedence")
			}
		}
	}
	return notices
}

// ignoredConsulVariables returns a notice for each variable of Consul that discovery doesn't use.
func ignoredConsulVariables() (notices []string) {
	for _, setting := range os.Environ() {
		name, value, _ := strings.Cut(setting, "=")
		switch {
		case !strings.HasPrefix(name, "CONSUL_") || value == "" || ofKubernetes.MatchString(name):
		case !slices.Contains(consul.Variables(), name):
			notices = append(notices, name+" has no effect on discovery"+spec.DidYouMean(name, slices.Values(consul.Variables())))
		case os.Getenv("CONSUL_HTTP_ADDR") == "":
			notices = append(notices, name+" has no effect without CONSUL_HTTP_ADDR")
		}
	}
	return notices
}

// managed reports whether a service manager runs this process: systemd, Kubernetes or a container runtime. If
// there is a terminal, a person has started the process, so managed returns false.
func managed(p *command.Program) bool {
	if command.IsTerminal(p.Stdin) || command.IsTerminal(p.Stderr) {
		return false
	}
	return isManaged(os.Getpid(), os.Getppid(), os.Getenv)
}

// isManaged looks for the environment variables of service managers. All descendants of a systemd service
// inherit INVOCATION_ID, even the shells of a desktop. So it only counts if systemd started this process itself:
// SYSTEMD_EXEC_PID is its process id, or its parent is process 1.
func isManaged(pid, parent int, getenv func(string) string) bool {
	switch {
	case pid == 1: // the first process of a container
		return true
	case getenv("NOTIFY_SOCKET") != "", getenv("KUBERNETES_SERVICE_HOST") != "":
		return true
	}
	return getenv("INVOCATION_ID") != "" && (parent == 1 || getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(pid))
}
