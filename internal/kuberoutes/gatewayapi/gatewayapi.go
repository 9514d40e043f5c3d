// Package gatewayapi translates the resources of Gateway API.
package gatewayapi

import "grapevine/internal/kuberoutes"

// Kinds are the kinds that Translate reads, besides those of the core API.
var Kinds []*kuberoutes.Kind

// Translator translates resources. The zero value is ready for use. It is not safe for concurrent use.
type Translator struct{}

// Translate depends only on in.
func (*Translator) Translate(in kuberoutes.Input) (out kuberoutes.Output) { return out }
