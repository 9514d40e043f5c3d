package openapi

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// copier copies parts of a service's document to the merged one, with all components that they refer to. Other
// components are left out, since they may belong to operations that the gateway does not publish.
type copier struct {
	from   *source
	to     object
	route  Route
	prefix string            // of names, unique for each route
	moved  map[string]string // the new reference for each old one
	// pending are the components that were referred to, but not copied yet. A chain of references can be too long for
	// recursion.
	pending []component
	left    *int // bytes that the service may still take; negative if it has exceeded its limit
}

// component is the target of a reference, with its place in the merged document.
type component struct {
	ref, kind, name string
	value           any
}

// spend counts bytes towards the limit, and reports whether they fit.
func (c *copier) spend(bytes int) bool {
	*c.left -= bytes
	return *c.left >= 0
}

// encode encodes a copy, and counts what it takes beyond the bytes that were spent for its original.
func (c *copier) encode(v any, spent int) encoded {
	data := encode(v)
	c.spend(entrySize + max(0, len(data)-spent))
	return encoded{data, usesAuthorization(asObject(v))}
}

// copyPending copies all components that were referred to so far, unless that exceeds the limit.
func (c *copier) copyPending() {
	for len(c.pending) > 0 {
		next := c.pending[0]
		c.pending = c.pending[1:]
		size := sizeOf(next.value, 3)
		if !c.spend(size) {
			return
		}
		if o := asObject(next.value); o != nil {
			next.value = c.object(o, next.ref)
		}
		child(child(c.to, "components"), next.kind)[next.name] = c.encode(next.value, size)
	}
}

const (
	componentsRef = "#/components/"
	schemasRef    = componentsRef + "schemas/"
)

var (
	// dataFields contain arbitrary values, whose names are not keywords.
	dataFields = []string{"example", "default", "enum", "const", "value", "scopes", "dependentRequired"}
	// mapFields contain objects whose names the author chooses. These names are not keywords.
	mapFields = []string{"properties", "patternProperties", "dependentSchemas", "$defs", "responses", "headers", "examples", "links", "callbacks", "encoding", "parameters"}
)

func (c *copier) value(v any) any {
	return mapObjects(v, func(o object) object { return c.object(o, "") })
}

// data copies an example or an extension. Many tools follow references there too, so these are updated.
func (c *copier) data(from object) object {
	to := make(object, len(from))
	for name, v := range from {
		to[name] = mapObjects(v, c.data)
	}
	if ref := asText(from["$ref"]); ref != "" {
		to["$ref"] = c.reference(ref)
	}
	return to
}

// mapObjects converts v if it is an object, and its objects if it is a list.
func mapObjects(v any, convert func(object) object) any {
	switch v := v.(type) {
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = mapObjects(v[i], convert)
		}
		return list
	case object:
		return convert(v)
	}
	return v
}

// object copies an object. ref is the reference that led to it, or "".
func (c *copier) object(from object, ref string) object {
	to := make(object, len(from))
	for name, v := range from {
		to[name] = c.field(name, v)
	}
	if discriminator := asObject(to["discriminator"]); discriminator != nil {
		discriminator["mapping"] = c.mapping(from, ref)
	}
	upgradeSchema(to)
	return to
}

func (c *copier) field(name string, v any) any {
	switch {
	case name == "$ref":
		return c.reference(asText(v))
	case name == "operationRef":
		return c.operationRef(asText(v))
	case name == "operationId":
		return c.prefix + asText(v)
	case name == "security" && asList(v) != nil:
		return c.security(asList(v))
	case slices.Contains(dataFields, name), strings.HasPrefix(name, "x-"), name == "examples" && asList(v) != nil:
		return mapObjects(v, c.data)
	case slices.Contains(mapFields, name) && asObject(v) != nil:
		entries := object{}
		for key, entry := range asObject(v) {
			entries[key] = c.value(entry)
		}
		return entries
	}
	return c.value(v)
}

// reference adds the target of a reference to the pending ones, and returns the new reference. References to other files are kept, and
// never fetched.
func (c *copier) reference(ref string) string {
	if moved, ok := c.moved[ref]; ok {
		return moved
	}
	target := c.from.lookUp(ref)
	if target == nil {
		return ref
	}
	kind, name, _ := strings.Cut(strings.TrimPrefix(ref, componentsRef), "/")
	if !strings.HasPrefix(ref, componentsRef) || name == "" || strings.ContainsAny(name, "/~%") {
		// The target is not a component. Bundlers write such references, for example to a part of another operation.
		kind, name = "x-parts", fmt.Sprintf("%.8x", sha256.Sum256([]byte(ref)))
	}
	c.moved[ref] = componentsRef + kind + "/" + c.prefix + name
	c.pending = append(c.pending, component{ref, kind, c.prefix + name, target})
	return c.moved[ref]
}

// operationRef updates the path in the target of a link.
func (c *copier) operationRef(ref string) string {
	rest, local := strings.CutPrefix(ref, "#/paths/")
	path, method, _ := strings.Cut(rest, "/")
	public := c.route.publicPath(c.route.receivedPath(c.from.base, unescapePointer.Replace(path)))
	if !local || public == "" {
		return ref
	}
	return "#/paths/" + escapePointer.Replace(public) + "/" + method
}

// mapping returns the complete mapping of a schema's discriminator. By default, the values of a discriminator are the
// names of schemas, which the prefix changes.
func (c *copier) mapping(schema object, ref string) object {
	mapping, mapped := object{}, map[string]bool{}
	for value, target := range asObject(asObject(schema["discriminator"])["mapping"]) {
		to := asText(target)
		if !strings.Contains(to, "/") {
			to = schemasRef + to
		}
		mapping[value], mapped[to] = c.reference(to), true
	}
	variants := slices.Clone(c.from.children[ref])
	for _, variant := range slices.Concat(asList(schema["oneOf"]), asList(schema["anyOf"])) {
		name, ok := strings.CutPrefix(asText(asObject(variant)["$ref"]), schemasRef)
		if _, exists := asObject(c.from.lookUp(componentsRef + "schemas"))[name]; ok && exists {
			variants = append(variants, name)
		}
	}
	for _, name := range variants {
		if to := schemasRef + name; !mapped[to] && mapping[name] == nil {
			mapping[name] = c.reference(to)
		}
	}
	return mapping
}

// upgradeSchema replaces the keywords of OpenAPI 3.0 that have changed in 3.1.
func upgradeSchema(schema object) {
	if nullable, ok := schema["nullable"].(bool); ok {
		if nullable {
			allowNull(schema)
		}
		delete(schema, "nullable")
	}
	upgradeBound(schema, "minimum", "exclusiveMinimum")
	upgradeBound(schema, "maximum", "exclusiveMaximum")
}

// allowNull also makes null an alternative to the subschemas, because generators write a nullable reference with any of them.
func allowNull(schema object) {
	if kind := asText(schema["type"]); kind != "" {
		schema["type"] = []any{kind, "null"}
	}
	parts := object{}
	for _, name := range []string{"$ref", "allOf", "anyOf", "oneOf"} {
		if schema[name] != nil {
			parts[name] = schema[name]
			delete(schema, name)
		}
	}
	if len(parts) > 0 {
		schema["anyOf"] = []any{parts, object{"type": "null"}}
	}
}

func upgradeBound(schema object, inclusive, exclusive string) {
	excluded, ok := schema[exclusive].(bool)
	if !ok {
		return
	}
	delete(schema, exclusive)
	if excluded && schema[inclusive] != nil {
		schema[exclusive] = schema[inclusive]
		delete(schema, inclusive)
	}
}
