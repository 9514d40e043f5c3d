package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// Writer is a party that may write only some keys, such as a token with prefixes. Every other key has another owner.
type Writer struct {
	Owns func(key string) bool
	// Hosts and Paths mean the same as in a spec.Grant. A writer with either is a team.
	Hosts, Paths []string
}

// IsTeam reports whether the writer is limited to hosts or paths.
func (w Writer) IsTeam() bool { return len(w.Hosts)+len(w.Paths) > 0 }

// Validate returns an error for each host and path that is invalid in a grant, or that could match nothing.
func (w Writer) Validate() error {
	_, err := w.asGrant()
	return err
}

// asGrant returns the hosts and paths as a grant. It must not be used if there is an error.
func (w Writer) asGrant() (spec.Grant, error) {
	if len(w.Hosts) > spec.MaxReach || len(w.Paths) > spec.MaxReach {
		return spec.Grant{}, fmt.Errorf("at most %d hosts and %[1]d paths are allowed: use *.example.com or /path/** for many", spec.MaxReach)
	}
	grant := spec.Grant{Paths: w.Paths}
	var errs []error
	for _, text := range w.Hosts {
		var host spec.Host
		err := host.UnmarshalText([]byte(text))
		if err == nil && slices.Contains(grant.Hosts, host) {
			err = errors.New("is given twice")
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("host %q: %w", text, err))
		}
		grant.Hosts = append(grant.Hosts, host)
	}
	for _, text := range w.Paths {
		if err := checkPathPattern(text); err != nil {
			errs = append(errs, fmt.Errorf("path %q: %w", text, err))
		}
	}
	return grant, errors.Join(errs...)
}

func checkPathPattern(pattern string) error {
	if !strings.HasPrefix(pattern, "/") {
		return errors.New("must begin with /")
	}
	if strings.HasSuffix(pattern, "/*") { // ParseTemplate would suggest {**rest}, which allows only that template
		return errors.New("write /** for everything below")
	}
	start := strings.TrimSuffix(pattern, "/**")
	if start == "" {
		return nil
	}
	_, err := spec.ParseTemplate(start)
	return err
}
