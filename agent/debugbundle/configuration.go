package debugbundle

import (
	"cmp"
	"encoding"
	"fmt"
	"path"
	"reflect"
	"strings"

	"grapevine/agent/secrets"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// Configuration is the configuration of a node, with its secrets.
type Configuration struct {
	View   kv.View
	Static *spec.File // may be nil
	// Secrets decrypts the stored secrets, so that they are recognized in messages. It may be nil.
	Secrets *secrets.Box
}

// redact returns the store and the static files without their secrets, and a redactor that knows these secrets.
func (c Configuration) redact() (r *redactor, stored, static any) {
	file := cmp.Or(c.Static, &spec.File{})
	r = newRedactor(file.HideVariables())
	keys := map[kv.Key]any{}
	for e := range c.View.Under("") {
		entry := map[string]any{"rev": e.ModRev.String(), "bytes": len(e.Value)}
		if value := c.decode(e, r); value != nil {
			entry["value"] = r.value(reflect.ValueOf(value), false)
		}
		keys[e.Key], r.public[string(e.Key)], r.public[path.Base(string(e.Key))] = entry, true, true
	}
	sections := map[string]any{}
	for name, section := range file.Config {
		sections[name] = section.Value
	}
	static = r.value(reflect.ValueOf(map[string]any{
		"node": file.Node, "listeners": file.ListenersSection(), "routes": file.Routes, "clusters": file.Clusters, "tenants": file.Tenants,
		"consumers": file.Consumers, "secrets": file.Secrets, "certs": file.Certs, "policies": file.Policies, "requirements": file.Requirements, "config": sections,
	}), false)
	r.finish()
	return r, keys, static
}

// decode returns the value of a key, and tells r its decrypted secrets. It returns nil if the value is invalid, or is not
// configuration of the gateway.
func (c Configuration) decode(e kv.Entry, r *redactor) any {
	d, err := spec.DecodeStored(string(e.Key), e.Value)
	if err != nil || reflect.Indirect(reflect.ValueOf(d.Value)).Kind() != reflect.Struct {
		return nil
	}
	if value, ok := d.Value.(spec.Confidential); ok && c.Secrets != nil {
		for _, sealed := range value.Secrets() {
			if plain, err := c.Secrets.Open(string(e.Key), string(*sealed)); err == nil {
				r.hide(string(plain))
			}
		}
	}
	return d.Value
}

// value returns a value of package spec without its secrets. It keeps only the texts whose type is known to be harmless,
// so a new field is redacted by default. harmless is set for fields such as enumerations.
func (r *redactor) value(v reflect.Value, harmless bool) any {
	switch v.Kind() {
	case reflect.Invalid:
		return nil
	case reflect.Pointer, reflect.Interface:
		return r.value(v.Elem(), harmless)
	case reflect.String:
		return r.setting(v, harmless)
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 { // raw JSON
			return redacted
		}
		list := make([]any, v.Len())
		for i := range list {
			list[i] = r.value(v.Index(i), harmless)
		}
		return list
	case reflect.Map:
		entries := map[string]any{}
		for key, value := range v.Seq2() {
			name := fmt.Sprint(key)
			entries[name], r.public[name] = r.value(value, false), true
		}
		return entries
	case reflect.Struct:
		if _, isScalar := v.Interface().(encoding.TextMarshaler); !isScalar {
			return r.structure(v)
		}
	}
	return v.Interface()
}

func (r *redactor) structure(v reflect.Value) map[string]any {
	fields := map[string]any{}
	for _, f := range reflect.VisibleFields(v.Type()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if value := v.FieldByIndex(f.Index); name != "" && name != "-" && !value.IsZero() {
			isName := v.Type() == reflect.TypeFor[spec.Match]() && name == "name" || name == "region" || name == "version"
			fields[name] = r.value(value, isName || f.Tag.Get("enum") != "")
		}
	}
	return fields
}

// setting returns a text of the configuration, or a part of it, if its type is harmless.
func (r *redactor) setting(v reflect.Value, harmless bool) string {
	text := v.String()
	switch v.Interface().(type) {
	case spec.Path, spec.Prefix, spec.URL, spec.ServiceURL, spec.Target:
		return maskTokens(shortenURLs(r.variables.Replace(text)))
	case spec.Name, spec.RouteID, spec.ClusterID, spec.TenantID, spec.DestinationID, spec.RoutePattern, spec.Host, spec.Address,
		spec.ListenAddress, spec.CIDR, spec.TrustedProxy, spec.Origin, spec.Method, spec.HeaderName, spec.HeaderPattern,
		spec.MediaType, spec.HashOn, spec.RateBy, spec.RetryOn, spec.SecretRef:
		harmless = true
	}
	if !harmless {
		r.hide(text)
		return redacted
	}
	text = r.variables.Replace(text)
	r.public[text] = true
	return text
}
