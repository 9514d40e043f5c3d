package cli

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
)

// mapping is a section of Traefik's configuration.
type mapping = map[string]any

const (
	traefikProject     = "my_shop"
	traefikTag         = "traefik.constraint-label"
	traefikConstraints = "(Label(`" + traefikTag + "`, `public`) || LabelRegex(`" + traefikTag + "`, `^edge-`)) && !LabelRegex(`" + traefikTag + "`, `old`)"
)

// traefikSite is a generated configuration.
type traefikSite struct {
	static     mapping
	file       mapping             // the section http of the dynamic file
	containers map[string]mapping  // the section http in the labels of each container
	tags       map[string]string   // the label traefikTag of each container
	parts      map[string][]string // for each router, the names of itself, its middlewares and its services
}

func (s traefikSite) labels(container string) map[string]string {
	labels := labelsOf("traefik.http", s.containers[container])
	labels[traefikTag] = s.tags[container]
	labels["com.docker.compose.project"] = traefikProject
	labels["com.docker.compose.service"] = container
	return labels
}

// traefikGenerator writes sites in which no two routers have the same priority, because Traefik leaves their order open.
type traefikGenerator struct {
	*rand.Rand
	traefikSite
	backends    []string // as host:port
	isV2        bool
	priorities  map[int]bool
	defaultHost string // of the router that has no rule
	names       int

	// These belong to the current router.
	router string
	http   mapping
}

func oneOf[T any](g *traefikGenerator, items ...T) T { return items[g.IntN(len(items))] }

func (g *traefikGenerator) oneIn(n int) bool { return g.IntN(n) == 0 }

// define adds a middleware, a service or a transport to the current router's provider, and returns its name.
func (g *traefikGenerator) define(kind string, value mapping) string {
	g.names++
	name := fmt.Sprintf("%c%d", kind[0], g.names)
	if g.http[kind] == nil {
		g.http[kind] = mapping{}
	}
	g.http[kind].(mapping)[name] = value
	g.parts[g.router] = append(g.parts[g.router], name)
	return name
}

func (g *traefikGenerator) site() traefikSite {
	web, secure := mapping{"address": "127.0.0.1:80"}, mapping{"address": "127.0.0.1:443", "http": mapping{"sanitizePath": true}}
	g.traefikSite = traefikSite{
		static:     mapping{"entryPoints": mapping{"web": web, "websecure": secure}, "providers": mapping{"docker": mapping{"constraints": traefikConstraints}}},
		file:       mapping{"routers": mapping{}},
		containers: map[string]mapping{}, tags: map[string]string{}, parts: map[string][]string{},
	}
	g.priorities = map[int]bool{}
	g.isV2 = g.oneIn(4)
	if g.isV2 {
		g.static["core"] = mapping{"defaultRuleSyntax": "v2"}
	}
	if g.oneIn(4) {
		web["http"] = mapping{"redirections": mapping{"entryPoint": mapping{"to": "websecure", "scheme": "https", "permanent": g.oneIn(2)}}}
	}
	if g.oneIn(2) {
		secure["http"].(mapping)["tls"] = mapping{}
	}
	if g.oneIn(3) {
		g.http = g.file
		secure["http"].(mapping)["middlewares"] = []any{g.define("middlewares", mapping{"headers": mapping{"stsSeconds": 600, "frameDeny": true}}) + "@file"}
	}
	for i := range 40 {
		g.addRouter(fmt.Sprint("r", i), secure["http"].(mapping)["tls"] != nil)
	}
	return g.traefikSite
}

func (g *traefikGenerator) addRouter(name string, entryHasTLS bool) {
	router := mapping{"rule": g.rule()}
	priority := len(router["rule"].(string))
	for g.priorities[priority] || g.oneIn(6) {
		priority = 1 + g.IntN(120)
		router["priority"] = priority
	}
	g.priorities[priority] = true
	g.router, g.http = name, g.file
	g.parts[name] = []string{name}
	inLabels := g.oneIn(2)
	if inLabels {
		g.http = mapping{"routers": mapping{}}
		g.containers["app-"+name] = g.http
		g.tags["app-"+name] = []string{"public", "edge-1", "private", "public", "edge-old", "edge-2"}[len(g.containers)%6]
	}
	switch g.IntN(4) {
	case 0:
		router["entryPoints"] = []any{"web"}
	case 1, 2:
		router["entryPoints"] = []any{"websecure"}
		if !entryHasTLS || g.oneIn(2) {
			router["tls"] = mapping{}
		}
	default:
		if !entryHasTLS { // the gateway has no listener for plain HTTP on websecure
			router["tls"] = mapping{}
		}
	}
	var middlewares []any
	for range g.IntN(4) {
		middlewares = append(middlewares, g.middleware())
	}
	if middlewares != nil {
		router["middlewares"] = middlewares
	}
	service := g.service(inLabels)
	if !inLabels || g.oneIn(2) {
		router["service"] = service
	}
	if inLabels && g.defaultHost == "" {
		g.defaultHost = "app-" + name + "-my-shop"
		router["priority"] = priority
		delete(router, "rule")
	}
	g.http["routers"].(mapping)[name] = router
}

func (g *traefikGenerator) domain() string { return fmt.Sprintf("s%d.test", g.IntN(8)) }

func (g *traefikGenerator) rule() string {
	domain := g.domain()
	host := "Host(`" + domain + "`)"
	switch n := g.IntN(40); {
	case n < 4:
		host = "(" + host + " || Host(`www." + domain + "`))"
	case n < 6 && g.isV2:
		host = "Host(`" + domain + "`, `WWW." + domain + "`)"
	case n < 6:
		host = "Host(`*." + domain + "`)"
	case n < 8 && g.isV2:
		host = "HostRegexp(`{name:.+}." + domain + "`)"
	case n < 8:
		host = "HostRegexp(`^" + oneOf(g, `.+\.`, `(www\.)?`) + strings.ReplaceAll(domain, ".", `\.`) + "$`)"
	case n < 9:
		return oneOf(g, "PathPrefix(`/`)", "PathPrefix(`/b`)", "Path(`/health`)")
	}
	for range g.IntN(3) {
		host += " && " + g.condition()
	}
	return host
}

func (g *traefikGenerator) condition() string {
	path := func() string {
		return oneOf(g, "Path", "PathPrefix", "PathPrefix") + "(`" + oneOf(g, "/", "/a", "/a", "/a/", "/a/b", "/b", "/health") + "`)"
	}
	switch n := g.IntN(12); {
	case n < 5:
		return path()
	case n < 6:
		return "!" + path()
	case n < 7:
		return "(" + path() + " || " + path() + ")"
	case n < 9:
		return oneOf(g, "Method(`GET`)", "(Method(`POST`) || Method(`PUT`))", "ClientIP(`127.0.0.2`)", "!ClientIP(`127.0.0.2/31`)")
	case g.isV2:
		return oneOf(g, "Path(`/a/{id:[0-9]+}`)", "PathPrefix(`/{first}/b`)", "Headers(`X-Key`, `1`)", "HeadersRegexp(`X-Key`, `[12]`)", "Query(`q=1`)")
	}
	return oneOf(g, "PathRegexp(`^/a/[0-9]+$`)", "PathRegexp(`\\.css$`)", "PathRegexp(`(?i)^/a/`)", "Header(`X-Key`, `1`)", "HeaderRegexp(`X-Key`, `[12]`)",
		"Query(`q`, `1`)", "Query(`q`)", "QueryRegexp(`q`, `^[12]$`)", "Header(`X-Tenant-Id`, `blue`)")
}

func (g *traefikGenerator) middleware() string {
	var m mapping
	switch g.IntN(16) {
	case 0, 1:
		m = mapping{"stripPrefix": mapping{"prefixes": oneOf(g, []any{"/a"}, []any{"/a/"}, []any{"/a/b", "/a"}, []any{"/b", "/a"})}}
	case 2:
		m = oneOf(g, mapping{"addPrefix": mapping{"prefix": oneOf(g, "/v1", "/v1/x")}}, mapping{"stripPrefixRegex": mapping{"regex": []any{"/a/[0-9]+"}}})
	case 3:
		m = oneOf(g, mapping{"replacePath": mapping{"path": "/new"}}, mapping{"replacePathRegex": mapping{"regex": "^/a/(.*)", "replacement": "/v2/$1"}})
	case 4:
		m = mapping{"redirectScheme": oneOf(g, mapping{"scheme": "https"}, mapping{"scheme": "https", "permanent": true}, mapping{"scheme": "https", "port": "8443"})}
	case 5:
		m = mapping{"redirectRegex": oneOf(g,
			mapping{"regex": `^https?://www\.(.+)`, "replacement": "https://${1}", "permanent": true},
			mapping{"regex": `^(https?://[^/]+)/a$`, "replacement": "${1}/a/"},
			mapping{"regex": `^https?://[^/]+/a/(.*)`, "replacement": "https://new.test/b/${1}"},
			mapping{"regex": `^https?://([^/]+)/$`, "replacement": "https://${1}/start"},
			mapping{"regex": `^http://(.*)`, "replacement": "https://${1}"})}
	case 6:
		m = mapping{"ipAllowList": mapping{"sourceRange": oneOf(g, []any{"127.0.0.1/32"}, []any{"127.0.0.3/30", "10.0.0.0/8"})}}
	case 7:
		m = mapping{"basicAuth": mapping{"users": []any{"ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="}}}
		maps.Copy(m["basicAuth"].(mapping), oneOf(g, mapping{}, mapping{"removeHeader": true}, mapping{"realm": "staff"}, mapping{"headerField": "X-Name"}))
	case 8:
		m = mapping{"forwardAuth": mapping{"address": "http://" + g.backends[0] + "/auth"}}
		maps.Copy(m["forwardAuth"].(mapping), oneOf(g, mapping{}, mapping{"authResponseHeaders": []any{"X-Name", "X-User-Id"}}, mapping{"authRequestHeaders": []any{"X-Key", "X-Tenant-Id"}}))
	case 9:
		m = oneOf(g, mapping{"compress": mapping{}}, mapping{"retry": mapping{"attempts": 2}}, mapping{"inFlightReq": mapping{"amount": 10}},
			mapping{"rateLimit": mapping{"average": 1000, "burst": 1000}}, mapping{"buffering": mapping{"maxRequestBodyBytes": 5}})
	case 10:
		m = mapping{"chain": mapping{"middlewares": []any{g.middleware(), g.middleware()}}}
	default:
		m = mapping{"headers": g.headers()}
	}
	return g.define("middlewares", m)
}

func (g *traefikGenerator) headers() mapping {
	all := mapping{}
	for range 1 + g.IntN(2) {
		maps.Copy(all, oneOf(g,
			mapping{"customRequestHeaders": oneOf(g, mapping{"X-A": "1", "Connection": "Upgrade", "Upgrade": "websocket"}, mapping{"X-A": "2", "X-Key": ""}, mapping{"X-Forwarded-Proto": "https"}, mapping{"Host": "inner.test"})},
			mapping{"customRequestHeaders": oneOf(g, mapping{"X-Tenant-Id": "red"}, mapping{"X-Forwarded-Port": "1"}, mapping{"X-Real-Ip": ""}, mapping{"X-Forwarded-Host": "outer.test"})},
			mapping{"customResponseHeaders": oneOf(g, mapping{"X-B": "1"}, mapping{"X-B": "2", "X-Powered-By": ""}, mapping{"Server": ""}, mapping{"Server": "site"})},
			mapping{"customResponseHeaders": oneOf(g, mapping{"Cache-Control": "no-store"}, mapping{"X-Frame-Options": "SAMEORIGIN"}, mapping{"Access-Control-Allow-Origin": "*"})},
			mapping{"frameDeny": true, "contentTypeNosniff": true, "browserXssFilter": true},
			mapping{"referrerPolicy": "same-origin", "contentSecurityPolicy": "default-src 'self'"},
			mapping{"stsSeconds": 31536000, "stsIncludeSubdomains": true, "stsPreload": g.oneIn(2), "forceSTSHeader": g.oneIn(2)},
			mapping{
				"accessControlAllowOriginList": []any{oneOf(g, "https://page.test", "*")}, "accessControlAllowMethods": []any{"GET", "PUT"},
				"accessControlAllowHeaders": []any{oneOf(g, "X-Key", "X-Tenant-Id")}, "accessControlMaxAge": 100, "accessControlAllowCredentials": g.oneIn(3),
			}))
	}
	return all
}

func (g *traefikGenerator) service(inLabels bool) string {
	backend := oneOf(g, g.backends...)
	balancer := mapping{"servers": []any{mapping{"url": "http://" + backend + oneOf(g, "", "", "/", "/base"), "preservePath": g.oneIn(2)}}}
	if inLabels {
		_, port, _ := strings.Cut(backend, ":")
		balancer = mapping{"server": oneOf(g, mapping{"port": port}, mapping{"url": "http://" + backend})}
	}
	maps.Copy(balancer, oneOf(g, mapping{}, mapping{}, mapping{}, mapping{"passHostHeader": false}, mapping{"sticky": mapping{"cookie": mapping{"name": "seat", "httpOnly": true, "secure": true, "sameSite": oneOf(g, "lax", "strict", "none"), "path": "/a"}}}))
	name := g.define("services", mapping{"loadBalancer": balancer})
	if !inLabels && g.oneIn(6) {
		return g.define("services", mapping{"weighted": mapping{"services": []any{mapping{"name": name, "weight": 3}}}})
	}
	return name
}

// request returns a request of the form METHOD URL | HEADER... The header From is the client's address.
func (g *traefikGenerator) request() string {
	method := oneOf(g, "GET", "GET", "GET", "GET", "POST", "PUT", "HEAD", "OPTIONS")
	host := oneOf(g, "", "", "", "", "", "", "www.", "www.", "a.b.") + g.domain()
	if g.oneIn(30) {
		host = g.defaultHost
	}
	text := method + " " + oneOf(g, "http://", "https://", "https://") + host +
		oneOf(g, "/", "/", "/a", "/a", "/a/", "/ab", "/a/b", "/a/b/", "/a/b/c.css", "/a/12", "/a/12/", "/A/b", "/b", "/b/", "/a//b", "/a/x%20y", "/b/../a/b",
			"/health", "/health/live", "/ready") + oneOf(g, "", "", "", "?q=1", "?q", "?do=fail", "?do=redirect")
	for _, header := range []string{"X-Key: 1", "Authorization: Basic YW5uOnBhc3N3b3Jk"} {
		if !g.oneIn(3) {
			text += " | " + header
		}
	}
	for _, header := range []string{
		"From: 127.0.0.2", "X-A: 0", "X-Name: eve", "X-Tenant-Id: blue", "X-Forwarded-For: 192.0.2.1", "X-Forwarded-Proto: https", "Accept-Encoding: gzip",
		"Origin: " + oneOf(g, "https://page.test", "https://other.test"),
	} {
		if g.oneIn(5) {
			text += " | " + header
		}
	}
	if method == "OPTIONS" && strings.Contains(text, "Origin") {
		text += " | Access-Control-Request-Method: PUT"
	}
	return text
}

// labelsOf returns the labels for a value.
func labelsOf(key string, value any) map[string]string {
	labels := map[string]string{}
	switch value := value.(type) {
	case mapping:
		if len(value) == 0 {
			labels[key] = "true"
		}
		for _, name := range slices.Sorted(maps.Keys(value)) {
			maps.Copy(labels, labelsOf(key+"."+name, value[name]))
		}
	case []any:
		var items []string
		for _, item := range value {
			items = append(items, fmt.Sprint(item))
		}
		labels[key] = strings.Join(items, ",")
	default:
		labels[key] = fmt.Sprint(value)
	}
	return labels
}
