//go:build unix

package upgrade

import (
	"fmt"
	"regexp"
	"strings"
)

const annotationPrefix = "nginx.ingress.kubernetes.io/"

// annotationGroups are annotations that belong together, with their valid and invalid values. Weights of canaries
// leave no choice, because rotations start at random.
var annotationGroups = []map[string][]string{
	{"rewrite-target": {"/", "/$1", "/$2", "/api/$2"}},
	{"rewrite-target": {"/$2"}, "x-forwarded-prefix": {"/api"}},
	{"use-regex": {"true", "false"}},
	{"upstream-vhost": {"inner.example.com", "$host"}},
	{"app-root": {"/x", "x"}},
	{"ssl-redirect": {"true", "false"}},
	{"force-ssl-redirect": {"true"}},
	{"permanent-redirect": {"https://shop.example.com/x", "https://shop.example.com$request_uri"}, "permanent-redirect-code": {"308", "200"}},
	{"temporal-redirect": {"https://shop.example.com/x"}},
	{"from-to-www-redirect": {"true"}},
	{"server-alias": {"alias.example.com", "~^a.*"}},
	{"proxy-body-size": {"8", "1m", "0", "large"}},
	{"proxy-read-timeout": {"3600", "3600s", "long"}, "proxy-connect-timeout": {"60"}},
	{"whitelist-source-range": {"127.0.0.0/8", "192.0.2.0/24", "nobody"}},
	{"denylist-source-range": {"127.0.0.1", "192.0.2.0/24"}},
	{"limit-rps": {"1000", "10r/s"}},
	{"limit-rpm": {"1"}, "limit-burst-multiplier": {"1", "2"}, "limit-whitelist": {"127.0.0.0/8", "192.0.2.0/24"}},
	{"limit-connections": {"100", "many"}},
	{"enable-cors": {"true"}, "cors-allow-origin": {"*", "https://shop.example.com", "https://*.example.com"}, "cors-allow-credentials": {"true", "false"}, "cors-max-age": {"60", "1728000"}},
	{"affinity": {"cookie"}, "session-cookie-name": {"route"}, "session-cookie-path": {"/x"}, "session-cookie-samesite": {"Strict", "None"}, "session-cookie-max-age": {"3600"}},
	{"load-balance": {"ewma", "round_robin"}},
	{"upstream-hash-by": {"$request_uri", "$remote_addr", "$host$uri"}},
	{"backend-protocol": {"HTTP", "GRPC", "FCGI"}},
	{"auth-type": {"basic", "basic", "digest"}, "auth-secret": {"users", "missing"}, "auth-realm": {"staff"}},
	{"auth-url": {"http://auth.shop.svc/check"}, "auth-response-headers": {"X-User-Id"}, "auth-signin": {"https://shop.example.com/login"}, "auth-method": {"GET", "POST"}},
	{"auth-tls-secret": {"shop/missing"}, "auth-tls-verify-client": {"on", "optional", "off"}},
	{"canary": {"true"}, "canary-weight": {"0", "100"}, "canary-by-header": {"X-A"}, "canary-by-header-value": {"a"}},
	{"canary": {"true"}, "canary-by-cookie": {"lang"}},
	{"configuration-snippet": {`more_set_headers "X-A: snippet";`, "proxy_set_header X-A $host;", "deny all;", "return 403;", "rewrite ^/x /api permanent;", "gzip on;"}},
	{"server-snippet": {"add_header X-A server;", "location /x { deny all; }"}},
	{"ssl-passthrough": {"true"}},
	{"proxy-buffering": {"off"}, "enable-modsecurity": {"true"}},
}

var ingressPaths = []string{
	"/", "/", "/", "/", "/", "/api", "/api", "/api/", "/x", "/API", "/api(/|$)(.*)", "/x/(.*)", "/api/*", "/a.txt", "/health",
	"/c++/docs", "/a(b", "/[x", "/a b", "/a%2Fb", "/{x}", "/api//x", "/x/(?!a)",
}

// ofGateway begins the names of the Services of HTTPRoutes, which have their own backends. The controller's routes protect no path, but
// in a file, those on the Gateway's listener would count as private routes.
const ofGateway = "gateway"

// addManifests adds Ingresses, several for each host, and a Gateway with HTTPRoutes. Each backend has a Service.
func (s *scenario) addManifests() {
	for _, name := range append([]string{"auth"}, backendNames...) {
		ports := object{"ports": []any{object{"name": "http", "port": 80}}}
		s.addManifest("v1", "Service", name, ports)
		s.addManifest("v1", "Service", ofGateway+name, ports)
	}
	secret := s.addManifest("v1", "Secret", "users", nil)
	secret["stringData"] = object{"auth": "ann:" + passwordHash()}
	for i := range 5 {
		host := fmt.Sprintf("k%d.example.org", i)
		for j := range 1 + s.IntN(4) {
			s.addIngress(fmt.Sprintf("k%d-%d", i, j), host)
		}
	}
	listener := object{"name": "http", "protocol": "HTTP", "port": 80}
	s.addManifest("gateway.networking.k8s.io/v1", "Gateway", "edge", object{"gatewayClassName": "grapevine", "listeners": []any{listener}})
	for i := range 4 {
		s.addHTTPRoute(fmt.Sprint("h", i))
	}
}

func (s *scenario) addManifest(version, kind, name string, content object) object {
	manifest := object{"apiVersion": version, "kind": kind, "metadata": object{"name": name, "namespace": "shop"}}
	if content != nil {
		manifest["spec"] = content
	}
	s.manifests = append(s.manifests, manifest)
	return manifest
}

func (s *scenario) addIngress(name, host string) {
	path := pick(s.values, ingressPaths...)
	service := object{"name": s.serviceName(), "port": pick(s.values, object{"name": "http"}, object{"number": 80})}
	entry := object{
		"path":     path,
		"pathType": pick(s.values, "Prefix", "Prefix", "Exact", "ImplementationSpecific"),
		"backend":  object{"service": service},
	}
	rule := object{"host": host, "http": object{"paths": []any{entry}}}
	ingress := s.addManifest("networking.k8s.io/v1", "Ingress", name, object{"rules": []any{rule}})
	annotations := child(ingress, "metadata", "annotations")
	for range s.IntN(3) {
		group := pick(s.values, annotationGroups...)
		if s.chance(0.25) { // these change the meaning of the host's other paths
			group = pick(s.values, annotationGroups[:3]...)
		}
		for _, key := range sortedNames(group) {
			if s.chance(0.85) {
				annotations[annotationPrefix+key] = pick(s.values, group[key]...)
			}
		}
	}
	literal, _, _ := strings.Cut(path, "(/")
	literal = strings.NewReplacer("(.*)", "x", " ", "%20").Replace(literal)
	s.targets = append(s.targets, target{source: ingress, host: host, path: strings.TrimSuffix(literal, "/") + "/{**rest}"})
}

func (s *scenario) serviceName() string {
	if s.chance(0.05) {
		return "missing"
	}
	return pick(s.values, backendNames...)
}

func (s *scenario) addHTTPRoute(name string) {
	host := pick(s.values, "g0.example.org", "g1.example.org")
	path := pick(s.values, "/", "/api", "/api/", "/x", "/health")
	match := object{"path": object{"type": pick(s.values, "PathPrefix", "PathPrefix", "Exact", "RegularExpression"), "value": path}}
	conditions := object{
		"method":      "GET",
		"headers":     []any{object{"name": "X-A", "value": "a"}},
		"queryParams": []any{object{"name": "a", "value": "a"}},
	}
	for _, condition := range sortedNames(conditions) {
		if s.chance(0.1) {
			match[condition] = conditions[condition]
		}
	}
	chosen := object{"name": ofGateway + s.serviceName(), "port": 80}
	if s.chance(0.2) {
		chosen["filters"] = []any{s.filter()}
	}
	rule := object{"matches": []any{match}, "backendRefs": []any{chosen}}
	if s.chance(0.3) {
		rule["backendRefs"] = []any{chosen, object{"name": ofGateway + s.serviceName(), "port": 80, "weight": 0}}
	}
	if s.chance(0.7) {
		rule["filters"] = []any{s.filter()}
	}
	content := object{"parentRefs": []any{object{"name": "edge"}}, "hostnames": []any{host}, "rules": []any{rule}}
	route := s.addManifest("gateway.networking.k8s.io/v1", "HTTPRoute", name, content)
	s.targets = append(s.targets, target{source: route, listener: "gateway", host: host, path: strings.TrimSuffix(path, "/") + "/{**rest}"})
}

func (s *scenario) filter() object {
	header := pick(s.values, headerNames...)
	changes := pick(s.values,
		object{"set": []any{object{"name": header, "value": "a"}}},
		object{"add": []any{object{"name": header, "value": "b"}}},
		object{"remove": []any{header}},
	)
	path := pick(s.values,
		object{"type": "ReplacePrefixMatch", "replacePrefixMatch": pick(s.values, "/", "/x")},
		object{"type": "ReplaceFullPath", "replaceFullPath": "/x"},
	)
	return pick(s.values,
		object{"type": "RequestHeaderModifier", "requestHeaderModifier": changes},
		object{"type": "ResponseHeaderModifier", "responseHeaderModifier": changes},
		object{"type": "URLRewrite", "urlRewrite": object{"path": path}},
		object{"type": "URLRewrite", "urlRewrite": object{"hostname": "inner.example.com"}},
		object{"type": "RequestRedirect", "requestRedirect": object{"path": path, "statusCode": 302}},
		object{"type": "RequestRedirect", "requestRedirect": object{"scheme": "https"}},
		object{"type": "CORS", "cors": object{"allowOrigins": []any{"https://shop.example.com"}, "allowCredentials": true}},
		object{"type": "ExtensionRef", "extensionRef": object{"group": "example.com", "kind": "Filter", "name": "x"}},
	)
}

var (
	discoveredService = regexp.MustCompile(`(?m)^    discover:\n(?:      .*\n)+`)
	serviceField      = regexp.MustCompile(`\bservice: "?(\w+)`)
	authServiceURL    = regexp.MustCompile(`http://auth\.shop\.svc[\w.:]*`)
	gatewayAddress    = regexp.MustCompile(`http://192\.0\.2\.\d+:80\b`)
)

// withoutKubernetes replaces the Services and the Gateway's address in a translation by the test's own.
func (s *scenario) withoutKubernetes(translation string) string {
	translation = discoveredService.ReplaceAllStringFunc(translation, func(discover string) string {
		name := serviceField.FindStringSubmatch(discover)[1]
		address, known := s.backends[name]
		if name == "auth" {
			address = s.auth
		} else if !known {
			return "    destinations: {}\n"
		}
		return fmt.Sprintf("    destinations: {first: %q}\n", address)
	})
	translation = authServiceURL.ReplaceAllString(translation, s.auth)
	return gatewayAddress.ReplaceAllString(translation, "http://"+s.listeners["gateway"])
}
