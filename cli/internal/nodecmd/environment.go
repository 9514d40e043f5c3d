package nodecmd

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
)

// ofKubernetes matches the variables that Kubernetes sets in every pod if there is a service named agent.
var ofKubernetes = regexp.MustCompile(`^AGENT_(PORT|SERVICE_HOST|SERVICE_PORT)(_|$)`)

// strayVariables returns a notice for each variable that starts with AGENT_ but is not a setting: most likely a typo.
func strayVariables(p *command.Program, environ []string) (notices []string) {
	known := []string{command.EnvVariable("addr")}
	for _, f := range Run(p).Flags {
		known = append(known, command.EnvVariable(f.Names()[0]))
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
