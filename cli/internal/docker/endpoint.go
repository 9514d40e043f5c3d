package docker

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"grapevine/announce"
	"grapevine/internal/base/userinput"
)

// This file parses an announced endpoint as it is written in flags and labels.

// ParseEndpoint parses "[METHOD] PATH [OPTION...]". The agent validates the method and the path.
func ParseEndpoint(text string) (e announce.Endpoint, err error) {
	words := strings.Fields(text)
	if len(words) > 0 && !strings.HasPrefix(words[0], "/") {
		e.Method, words = words[0], words[1:]
	}
	if len(words) == 0 || !strings.HasPrefix(words[0], "/") {
		return e, errors.New("has no path: write it like 'GET /orders/{id}'")
	}
	e.Path = words[0]
	for _, option := range words[1:] {
		name, value, hasValue := strings.Cut(option, "=")
		claim, isClaim := strings.CutPrefix(name, "claim.")
		switch {
		case option == "requireAuth":
			e.RequireAuth = true
		case option == "allowAnonymous":
			e.AllowAnonymous = true
		case name == "timeout":
			if e.Timeout, err = time.ParseDuration(value); err != nil || e.Timeout <= 0 {
				return e, fmt.Errorf("timeout %q: not a duration above zero, like 5s%s", value, userinput.DaysHint(value))
			}
		case isClaim && claim != "" && hasValue == (value != ""): // an unset variable must not allow every value
			e.Claims = append(e.Claims, announce.Claim{Type: claim, Value: value})
		default:
			return e, fmt.Errorf("%q is not one of timeout=DURATION, requireAuth, allowAnonymous, claim.NAME and claim.NAME=VALUE", option)
		}
	}
	return e, nil
}
