// Package all combines the translations of Ingress and Gateway API.
package all

import (
	"slices"

	"grapevine/internal/feature/kubernetes/kuberoutes"
	"grapevine/internal/feature/kubernetes/kuberoutes/gatewayapi"
	"grapevine/internal/feature/kubernetes/kuberoutes/ingress"
)

// Kinds are all kinds that Translate reads.
var Kinds = slices.Concat(
	[]*kuberoutes.Kind{kuberoutes.Namespaces, kuberoutes.Services, kuberoutes.Secrets, kuberoutes.ConfigMaps}, ingress.Kinds, gatewayapi.Kinds)

// Translator remembers earlier results, only to save time. The zero value is ready for use. It is not safe for concurrent
// use.
type Translator struct {
	gatewayAPI gatewayapi.Translator
	ingress    ingress.Translator
}

// Translate returns all keys, and the statuses and events that are due.
func (t *Translator) Translate(in kuberoutes.Input) kuberoutes.Output {
	a, b := t.gatewayAPI.Translate(in), t.ingress.Translate(in)
	return kuberoutes.Output{Keys: slices.Concat(a.Keys, b.Keys), Statuses: slices.Concat(a.Statuses, b.Statuses), Events: slices.Concat(a.Events, b.Events)}
}
