package gateway

import (
	"cmp"
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// EffectiveLimit is a limit or a timeout that is in effect.
type EffectiveLimit struct {
	Key    string `json:"key" doc:"the key that has or would have the field; node for a limit of the node itself"`
	Field  string `json:"field" doc:"the field, with dots between nested ones"`
	Value  string `json:"value" doc:"its value; none if there is no such limit"`
	Origin string `json:"origin" doc:"where the value comes from: default, a profile, a file and line, a revision of the store, or announced"`
}

// limitField matches the fields of routes, clusters, listeners and tenants that are limits or contain some.
var limitField = regexp.MustCompile(`^(limits|edge|timeout|idleTimeout|hold|queue|retry|resilience|adaptive\w*|max[A-Z]\w*)$`)

// EffectiveLimits lists every field of the sections for limits and timeouts and of the rate limits, and those limits of routes,
// clusters and tenants that are set. It visits every route, so call it only on request.
func (t *Table) EffectiveLimits() (list []EffectiveLimit) {
	s := t.plan.Settings
	if s.Edge.Enabled != nil && !*s.Edge.Enabled {
		list = append(list, EffectiveLimit{edgeKey, "enabled", "false", t.originOf(edgeKey)})
	} else {
		full := s.Edge.WithProfile()
		own := t.fieldsOf(edgeKey, "", reflect.ValueOf(s.Edge), true)
		for _, l := range t.fieldsOf(edgeKey, "", reflect.ValueOf(full), true) {
			if i := slices.IndexFunc(own, func(o EffectiveLimit) bool { return o.Field == l.Field }); i >= 0 && own[i].Value == l.Value {
				l = own[i]
			} else if s.Edge.Profile != "" {
				l.Origin = "profile " + s.Edge.Profile
			}
			list = append(list, l)
		}
	}
	list = append(list, t.fieldsOf("gateway/config/timeouts", "", reflect.ValueOf(s.Timeouts), true)...)
	for key := range t.plan.Results.Under(plan.PolicyPrefix) {
		if policy := t.plan.Policy(spec.Name(plan.IDOf(key))); policy != nil {
			list = append(list, t.fieldsOf(key, "", reflect.ValueOf(*policy), true)...)
		}
	}
	for key, v := range t.plan.Results.Under("gateway/") {
		var value any
		switch {
		case v.Route != nil && !v.Route.Invalid:
			value = *v.Route.Spec
		case v.Cluster != nil && v.Cluster.Policy != nil:
			value = *v.Cluster.Policy
		case strings.HasPrefix(key, plan.ListenerPrefix) && s.Listeners[spec.ListenerName(plan.IDOf(key))].Spec != nil:
			value = *s.Listeners[spec.ListenerName(plan.IDOf(key))].Spec
		case v.Tenant != nil && !v.Tenant.Invalid:
			value = *v.Tenant.Spec
		default:
			continue
		}
		for f, field := range reflect.ValueOf(value).Fields() {
			if name := jsonName(f); limitField.MatchString(name) && !field.IsZero() {
				list = append(list, t.limitsIn(key, name, f, field, false)...)
			}
		}
	}
	return list
}

// fieldsOf lists the fields of a struct that are set or have a default. With all, it lists the others too.
func (t *Table) fieldsOf(key, prefix string, v reflect.Value, all bool) (list []EffectiveLimit) {
	for f, field := range v.Fields() {
		if name := jsonName(f); name != "" && name != "enabled" && !f.Anonymous {
			list = append(list, t.limitsIn(key, prefix+name, f, field, all)...)
		}
	}
	return list
}

func (t *Table) limitsIn(key, name string, f reflect.StructField, v reflect.Value, all bool) []EffectiveLimit {
	switch usual := f.Tag.Get("default"); {
	case v.IsZero() && usual == "" && !all:
		return nil
	case v.IsZero():
		return []EffectiveLimit{{key, name, cmp.Or(usual, "none"), "default"}}
	case reflect.Indirect(v).Kind() == reflect.Struct:
		return t.fieldsOf(key, name+".", reflect.Indirect(v), false)
	}
	text, _ := json.Marshal(v.Interface()) // it was decoded from JSON
	return []EffectiveLimit{{key, name, strings.ReplaceAll(string(text), `"`, ""), t.originOf(key)}}
}

func jsonName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return strings.TrimPrefix(name, "-")
}

// originOf names the source of the value that is served for a key.
func (t *Table) originOf(key string) string {
	switch v := t.plan.Results.Get(key); {
	case v != nil && v.Good != nil && v.Quarantined:
		return "revision " + v.Good.Rev.String() + ", the last good one"
	case v != nil && v.Good != nil:
		return "revision " + v.Good.Rev.String()
	case v != nil && v.Route != nil && v.Route.Layer == plan.LayerAnnounced:
		return plan.LayerAnnounced
	}
	return cmp.Or(t.PositionInFile(key), "a file")
}
