// Package fieldguide has what teaches users the fields of the configuration: the form of their descriptions, the topics
// of a route's fields, and a table of everyday tasks. The reference, agent config fields and the faults for unknown
// fields all use it.
package fieldguide

import (
	"slices"
	"strings"
)

// Kind describes the keys whose values have the same fields.
type Kind struct {
	Name    string   `json:"name"` // such as routes or config.cors, as KindOf returns it
	Keys    []string `json:"keys,omitzero"`
	Meaning string   `json:"meaning"`
	Fields  []Field  `json:"-"`
}

// Field is a row of the reference.
type Field struct {
	Name    string   `json:"name"` // such as retry.on, split[].weight or destinations.NAME.address
	Topic   string   `json:"topic,omitzero"`
	Form    string   `json:"form"`
	Values  []string `json:"values,omitzero"` // if they can be enumerated
	Default string   `json:"default,omitzero"`
	Meaning string   `json:"meaning"`
}

// KindOf returns the name of a key's kind, such as routes or config.cors, or "" for a key outside gateway/.
func KindOf(key string) string {
	rest, ok := strings.CutPrefix(key, "gateway/")
	if !ok {
		return ""
	}
	kind, id, _ := strings.Cut(rest, "/")
	if kind == "config" {
		return kind + "." + id
	}
	return kind
}

// TopLevel returns the first name in the path of a field.
func TopLevel(path string) string {
	return path[:strings.IndexAny(path+".", ".[")]
}

var routeTopics = []struct{ title, fields string }{
	{"Matching requests", "routeId enabled order path pathRegex hosts methods headers query clients activeFrom activeUntil listeners caseInsensitive exactPath serveProbePaths pathPolicy"},
	{"Backends and other targets", "type backends cluster split splitOn mirror redirect redirects respond static staticFirst sendFile"},
	{"Changing paths and headers", "pathRemovePrefix pathPrefix rewrite transforms replaceLocation"},
	{"Access control", "ipAllowList ipDenyList forwardAuth credentials httpsOnly requireAuth allowAnonymous auth forwardAuthorization requireTenant inheritAccess within clientCertificate"},
	{"Timeouts, retries and limits", "timeout idleTimeout retry hold limits unlimitedClients fault"},
	{"Streams and uploads", "keepAliveComments upgrades bufferRequestBody askBackend"},
	{"Caching and browsers", "cache compression cors securityHeaders errorPages"},
}

// ByTopic sets the topics of a route's fields, and sorts the fields by them.
func ByTopic(fields []Field) []Field {
	groups := make([][]Field, len(routeTopics)+1)
	for _, f := range fields {
		group := len(routeTopics)
		f.Topic = "Other fields"
		for i, topic := range routeTopics {
			if slices.Contains(strings.Fields(topic.fields), TopLevel(f.Name)) {
				group, f.Topic = i, topic.title
			}
		}
		groups[group] = append(groups[group], f)
	}
	return slices.Concat(groups...)
}
