package nodecmd

import (
	"regexp"
	"slices"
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
