package jwtauth

import (
	"encoding/json"
	"iter"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// isScope reports whether a required claim stands for the caller's scopes.
func isScope(claim string) bool { return claim == "scope" || claim == "scp" }

// acceptedValues returns the accepted values of a claim, or nil if any value is accepted.
func acceptedValues(claim *spec.Claim) []string {
	if claim.Value != "" {
		return []string{claim.Value}
	}
	return claim.AllowedValues
}

// Meets reports whether a caller has a claim with an accepted value. If any value is accepted, the caller must have
// the claim, and its value must not be false.
func Meets(caller *exchange.Identity, claim *spec.Claim) bool {
	accepted := acceptedValues(claim)
	if isScope(claim.Type) {
		return slices.ContainsFunc(caller.Scopes, func(scope string) bool {
			return accepted == nil || slices.ContainsFunc(accepted, func(a string) bool { return strings.EqualFold(a, scope) })
		})
	}
	value := caller.Claim(claim.Type)
	if accepted == nil {
		return value != nil && value != false
	}
	for one := range valuesOf(value) {
		if slices.Contains(accepted, one) {
			return true
		}
	}
	return false
}

// PlanOf returns the policy for the first value of the caller's claim that has one, or "".
func PlanOf(caller *exchange.Identity, plans *spec.Plans) spec.Name {
	if isScope(plans.Claim) {
		for _, scope := range caller.Scopes {
			for value, policy := range plans.Policies {
				if strings.EqualFold(value, scope) {
					return policy
				}
			}
		}
		return ""
	}
	for value := range valuesOf(caller.Claim(plans.Claim)) {
		if policy := plans.Policies[value]; policy != "" {
			return policy
		}
	}
	return ""
}

// valuesOf yields the texts, numbers and truth values of a claim, which may be a list.
func valuesOf(claim any) iter.Seq[string] {
	return func(yield func(string) bool) {
		list, ok := claim.([]any)
		if !ok {
			list = []any{claim}
		}
		for _, value := range list {
			text := ""
			switch value := value.(type) {
			case string:
				text = value
			case json.Number:
				text = value.String()
			case bool:
				text = strconv.FormatBool(value)
			default:
				continue
			}
			if !yield(text) {
				return
			}
		}
	}
}
