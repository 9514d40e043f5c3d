package configcmd

import (
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// addExceptions changes the converted values, which file has too, so that their routes inherit as little as in the source. A route inside
// a protected one becomes an exception. A wider route gets a copy for each protected path that it serves in the source.
func addExceptions(values map[string][]byte, file *spec.File, inherited []analysis.Inheritance) {
	var places []analysis.Inheritance // without their hosts and texts
	hosts := map[analysis.Inheritance][]spec.Host{}
	for _, each := range inherited {
		place := analysis.Inheritance{Fault: spec.Fault{Key: each.Key}, NeedsToken: each.NeedsToken, Path: each.Path, PathRegex: each.PathRegex}
		if each.Inside {
			r := file.Routes[plan.IDOf(each.Key)]
			makeException(r, each.NeedsToken)
			values[each.Key] = spec.Encode(r)
		} else if each.Path != "" {
			if hosts[place] == nil {
				places = append(places, place)
			}
			hosts[place] = append(hosts[place], each.Host)
		}
	}
	added := map[string]bool{} // by the encoded route
	for _, place := range places {
		site := plan.IDOf(place.Key)
		id := site + "-" + strings.Trim(notInID.ReplaceAllString(strings.ToLower(string(place.Path)), "-"), "-")
		for values[plan.RoutePrefix+id] != nil { // the protected route often has this name
			id += "-open"
		}
		for _, r := range narrowed(file.Routes[site], place) {
			r.Hosts = xslices.Distinct(hosts[place])
			if slices.Contains(r.Hosts, "") {
				r.Hosts = nil
			}
			makeException(r, place.NeedsToken)
			value := spec.Encode(r)
			_, err := spec.Decode(plan.RoutePrefix+id, value, spec.FormJSON) // for example, it uses a parameter of the wider path
			if err != nil || overtakes(file, site, routing.NewRule(id, r, nil)) {
				continue
			}
			if !added[string(value)] {
				values[plan.RoutePrefix+id], added[string(value)] = value, true
				admitConsumers(values, file, site, id)
			}
			break
		}
	}
}

var notInID = regexp.MustCompile(`[^a-z0-9]+`)

// makeException makes a route apply only its own checks. allowAnonymous would also lift the token of the default provider.
func makeException(r *spec.Route, needsToken bool) {
	if needsToken {
		r.RequireAuth = r.RequireAuth || r.Auth == nil
	} else {
		r.AllowAnonymous = true
	}
}

// narrowed returns the copies of a route that would have only the protected path, the best one first.
func narrowed(wide *spec.Route, protected analysis.Inheritance) (copies []*spec.Route) {
	r := *wide
	for _, files := range []**spec.Static{&r.Static, &r.StaticFirst} {
		if *files != nil && (*files).Directory != "" {
			*files = new(**files)
			(*files).RemovePrefix = spec.Prefix((*files).RemovedFrom(wide))
		}
	}
	if protected.PathRegex != "" && !wide.NamesPaths() {
		whole := r
		whole.Path, whole.PathRegex, whole.CaseInsensitive = "", protected.PathRegex, true
		whole.Order-- // a path comes before an expression
		copies = append(copies, &whole)
	}
	if protected.PathRegex == "" || string(protected.PathRegex) == regexp.QuoteMeta(string(protected.Path))+".*" {
		r.Path, r.PathRegex = protected.Path, ""
		if wide.Path.Template().CatchAll() || strings.HasSuffix(string(wide.PathRegex), ".*") {
			r.Path += "/{**below}"
		}
		copies = append(copies, &r)
	}
	return copies
}

// overtakes reports whether the rule of a narrowed copy may take requests from a route that comes before the original.
func overtakes(file *spec.File, original string, copied *routing.Rule) bool {
	wide := routing.NewRule(original, file.Routes[original], nil)
	for id, r := range file.Routes {
		if other := routing.NewRule(id, r, nil); id != original && copied.Opens(other) && other.Opens(wide) && copied.SharesPath(other) {
			return true
		}
	}
	return false
}

// admitConsumers lets the consumers of a route use its copy too.
func admitConsumers(values map[string][]byte, file *spec.File, original, copied string) {
	for name, consumer := range file.Consumers {
		if slices.Contains(consumer.Routes, spec.RoutePattern(original)) {
			consumer.Routes = append(consumer.Routes, spec.RoutePattern(copied))
			values[plan.ConsumerPrefix+name] = spec.Encode(consumer)
		}
	}
}
