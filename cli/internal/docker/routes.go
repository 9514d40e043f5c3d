package docker

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"grapevine/internal/base/xslices"
)

const (
	// routesPrefix begins the labels grapevine.routes.ID.FIELD.
	routesPrefix = prefix + "routes."
	// maxRoutes limits the IDs of a container. Each needs a connection to the agent.
	maxRoutes = 32
)

var routeLabel = regexp.MustCompile(`^grapevine\.routes\.([a-z0-9_-]+)\.[^.]+$`)

// describeRoutes is describe for all routes of a container. It returns none if any label is wrong, because another route could
// get the requests of a protected one.
func describeRoutes(c *container, host, network string) (routes []settings, err error) {
	own, byID, err := groupLabels(c.Config.Labels)
	if err != nil {
		return nil, err
	}
	var base settings
	given, err := base.read(own, prefix)
	if base.disabled {
		return nil, err
	}
	var first settings
	if len(byID) == 0 || given.has("path", "host", "pathremoveprefix", "endpoints", "openapi") {
		first, err = describe(c, own, host, network)
		routes = append(routes, first)
	}
	if err != nil {
		return nil, err
	}
	base.Route = cmp.Or(base.Route, defaultRoute(c))
	for id, labels := range xslices.ByKey(byID) {
		s, err := base.derive(id, labels)
		if err == nil && s.disabled {
			continue
		}
		if err == nil {
			err = s.complete(c, host, network)
		}
		if err != nil {
			return nil, fmt.Errorf("%s%s: %w", routesPrefix, id, err)
		}
		if s.Endpoints == nil && s.Address == first.Address { // or it would bypass their access rules
			s.Endpoints = first.Endpoints
		}
		if slices.ContainsFunc(routes, func(other settings) bool { return other.Address == s.Address && other.Instance != s.Instance }) {
			return nil, fmt.Errorf("%s%s: routes that share a port need the same instance id: set only grapevine.instance", routesPrefix, id)
		}
		routes = append(routes, s)
	}
	return routes, nil
}

// groupLabels separates the labels of each ID from the container's own.
func groupLabels(labels map[string]string) (own map[string]string, byID map[string]map[string]string, err error) {
	own, byID = map[string]string{}, map[string]map[string]string{}
	for label, value := range xslices.ByKey(labels) {
		lower := strings.ToLower(label)
		if !strings.HasPrefix(lower, routesPrefix) {
			own[label] = value
			continue
		}
		match := routeLabel.FindStringSubmatch(lower)
		if match == nil {
			return nil, nil, fmt.Errorf(`label %s: must be like grapevine.routes.ID.path, with an ID of a-z, 0-9, "_" and "-"`, label)
		}
		id := match[1]
		if byID[id] == nil {
			byID[id] = map[string]string{}
		}
		byID[id][label] = value
	}
	if len(byID) > maxRoutes {
		return nil, nil, fmt.Errorf("the labels grapevine.routes.ID have %d IDs; the limit is %d", len(byID), maxRoutes)
	}
	return own, byID, nil
}

// derive returns the settings of a further route: the settings of the container, changed by the route's labels.
func (s *settings) derive(id string, labels map[string]string) (settings, error) {
	r := *s
	r.Route += "-" + id
	r.Path = ""
	r.PathRemovePrefix = ""
	r.OpenAPI = ""
	r.Hosts = nil
	r.Claims = nil
	r.Endpoints = nil
	given, err := r.read(labels, routesPrefix+id+".")
	if err != nil || r.disabled {
		return r, err
	}
	r.Claims = slices.Concat(s.Claims, r.Claims)
	if !given.has("host") {
		r.Hosts = s.Hosts
	}
	needsToken := r.RequireAuth || len(r.Claims) > 0
	if needsToken && !given.has("allowanonymous") {
		r.AllowAnonymous = false
	}
	switch hasPlace := given.has("port", "scheme", "network", "tunnel"); {
	case hasPlace && given.has("address"):
		return r, errors.New("address can't be combined with port, scheme, network or tunnel")
	case hasPlace:
		r.Address = ""
	case given.has("address"):
		r.tunnel = false
	}
	switch {
	case given.has("route"):
		return r, errors.New("has no label route: its id is that of grapevine.route, a hyphen and ID")
	case !routeID.MatchString(r.Route):
		return r, fmt.Errorf("its id %q must have up to 63 characters, and end with a letter or digit: change ID or grapevine.route", r.Route)
	case r.Path == "" && !given.has("host"):
		return r, errors.New("needs the label path or host")
	case needsToken && r.AllowAnonymous:
		return r, errors.New("allow-anonymous can't be combined with require-auth or claims, which it also inherits from the container: " +
			"set its require-auth to false, and move the claims to the routes that need them")
	}
	return r, nil
}
