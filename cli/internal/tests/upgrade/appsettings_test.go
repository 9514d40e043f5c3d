//go:build unix

package upgrade

import (
	"fmt"
	"strings"
)

// addAppSettings adds the settings of a .NET gateway. Their sections have no types in package spec, so they are listed
// here.
func (s *scenario) addAppSettings() {
	file := object{"Logging": object{"LogLevel": object{"Default": "Warning"}}}
	s.files["appsettings.json"] = file
	gateway := child(file, "Gateway")
	if s.chance(0.5) {
		gateway["Routes"] = s.typedRoutes()
	} else {
		gateway["Routes"] = s.listedRoutes()
	}
	const day = 24 * 60 * 60
	options := object{
		"GatewayRateLimiting": object{"PermitLimit": pick(s.values, 100, 1000), "WindowSeconds": day, "BypassPathPrefixes": []any{"/r1"}},
		"UiRateLimiting":      object{"PermitLimit": pick(s.values, 100, 1000), "WindowSeconds": day},
		"BlazorCircuitLimits": object{"MaxActiveCircuits": 100},
		"TenantResolver":      pick(s.values, "Header", "Subdomain", "Claim"),
		"Authentication": object{"JwtBearer": object{
			"Authority": s.issuer.URL, "Audience": "api", "RequireHttpsMetadata": false, "Mode": pick(s.values, "off", "optional", "required"),
		}},
	}
	for _, name := range sortedNames(options) {
		if s.chance(0.35) {
			pick(s.values, file, gateway)[name] = options[name]
		}
	}
}

// listedRoutes returns routes with the usual fields, spelled as in .NET.
func (s *scenario) listedRoutes() (routes []any) {
	for i := range 3 {
		id := fmt.Sprint("net", i)
		route := s.route(id)
		s.targets = append(s.targets, routeTarget(route))
		listed := object{"RouteId": id}
		for name, value := range route {
			listed[strings.ToUpper(name[:1])+name[1:]] = value
		}
		routes = append(routes, listed)
	}
	return routes
}

func (s *scenario) typedRoutes() []any {
	routes := []any{
		object{"Type": "ReverseProxy", "Path": "/net0", "TranslatesTo": s.backends["a"] + pick(s.values, "", "/api")},
		object{"Type": "ReverseProxy", "Path": "/net1", "TranslatesTo": s.backends["b"], "PreserveAuthHeaders": s.chance(0.5), "Headers": object{"X-A": "b"}},
		object{"Type": "StaticFile", "Path": "/net2/a.txt", "TranslatesTo": s.dir + "/www/a.txt"},
		object{"Type": "StaticFiles", "Path": "/net2", "TranslatesTo": s.dir + "/www", "Headers": object{"x-spa-fallback": "true"}},
	}
	for _, route := range routes {
		if s.chance(0.3) {
			route.(object)[pick(s.values, "RequireAuth", "AllowAnonymous", "CaseInsensitive")] = true
		}
		s.targets = append(s.targets, target{source: route.(object), path: fmt.Sprint(lookUp(route, "Path"), "/{**rest}")})
	}
	if s.chance(0.3) {
		routes = append(routes, object{"Type": "NotFoundPage", "Path": "/_error/404", "TranslatesTo": s.dir + "/www/index.html"})
	}
	return routes
}
