//go:build unix

package upgrade

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"grapevine/gateway/spec"
	"grapevine/internal/testing/porttest"
)

// sections are the types of the sections of config. Those that are nil don't affect requests, and need other servers.
var sections = map[string]any{
	"access": spec.Access{}, "acme": nil, "announce": spec.Announce{}, "auth": spec.Auth{},
	"compression": spec.Compression{}, "cors": spec.CORS{}, "edge": spec.Edge{}, "errorPages": spec.ErrorPages{},
	"events": nil, "headers": spec.Headers{}, "https": spec.HTTPS{}, "identity": spec.Identity{},
	"logging": spec.Logging{}, "openapi": spec.OpenAPI{}, "ready": spec.Ready{},
	"securityHeaders": spec.SecurityHeaders{}, "tenancy": spec.Tenancy{}, "timeouts": spec.Timeouts{}, "tracing": nil,
	"defaults": nil, // it affects requests, but its ejections and breakers may begin after the response
}

// sectionFrequency has the probability of the sections that are not in a quarter of the seeds. Routes need some, and
// others can refuse all requests.
var sectionFrequency = map[string]float64{"auth": 0.8, "identity": 0.8, "headers": 0.5, "access": 0.1, "https": 0.15}

var namedListeners = []string{"public", "inner", "partner"}

// A start costs as much as hundreds of requests, so each scenario has many routes.
const routesPerSeed = 30

// scenario is what both programs receive for one seed.
type scenario struct {
	*values
	*servers
	dir       string
	listeners map[string]string // addresses by name

	files         map[string]object // by name
	manifests     []object          // for Kubernetes
	announcements []object
	targets       []target
	requests      []request
}

// newScenario generates a configuration that may have faults, and no requests yet.
func newScenario(t *testing.T, seed uint64) *scenario {
	// The path of t.TempDir can be too long for a unix socket.
	dir, err := os.MkdirTemp("", "upgrade")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &scenario{servers: startServers(t), dir: dir, listeners: map[string]string{}}
	s.values = &values{
		Rand:     rand.New(rand.NewPCG(seed, 0)),
		types:    typePools(s.servers),
		fields:   fieldPools(s.servers, dir),
		favoured: map[string]bool{},
	}
	s.files = map[string]object{"first.json": {}, "second.json": {}}
	for _, name := range append([]string{"http", "https", "gateway"}, namedListeners...) {
		s.listeners[name] = porttest.Reserve(t)
	}
	for _, name := range []string{"index.html", "a.txt", "x/index.html", "orders/a.txt", "orders/index.html", "stock/a.txt", "stock/index.html", ".hidden"} {
		s.write(t, "www/"+name, "the file "+name)
	}
	s.write(t, "gateway.pem", string(s.identity.CertPEM())+string(s.identity.KeyPEM()))

	s.addListeners()
	s.addSections()
	s.addCallers()
	s.addClusters()
	for i := range routesPerSeed {
		id := fmt.Sprint("r", i)
		s.put("routes", id, s.route(id))
	}
	if s.chance(0.5) { // a web application beside the services
		s.put("routes", "app", object{"path": "/{**rest}", "static": object{"directory": dir + "/www", "fallback": "index.html"}})
	}
	s.addAnnouncements()
	s.addManifests()
	if s.chance(0.4) {
		s.addAppSettings()
	}
	return s
}

func (s *scenario) write(t *testing.T, name, content string) {
	path := filepath.Join(s.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// put adds a value to one of the files.
func (s *scenario) put(kind, name string, value any) {
	file := pick(s.values, "first.json", "second.json")
	child(s.files[file], kind)[name] = value
}

// all returns the values of a kind, such as routes, from all files.
func (s *scenario) all(kind string) object {
	merged := object{}
	for _, file := range s.files {
		entries, _ := file[kind].(object)
		maps.Copy(merged, entries)
	}
	return merged
}

func (s *scenario) addListeners() {
	for _, name := range namedListeners {
		listener := s.denseObject(reflect.TypeFor[spec.Listener]())
		listener["address"] = "http://" + s.listeners[name]
		s.put("listeners", name, listener)
	}
}

func (s *scenario) addSections() {
	for _, name := range sortedNames(sections) {
		frequency, special := sectionFrequency[name]
		if !special {
			frequency = 0.25
		}
		if sections[name] != nil && s.chance(frequency) {
			s.put("config", name, s.denseObject(reflect.TypeOf(sections[name])))
		}
	}
	s.put("secrets", "key", object{"value": "the-secret"})
	s.put("secrets", "shared", object{"value": "a shared key that is long enough for HS256, for HS384 and also for HS512"})
	s.put("secrets", "public", object{"value": string(s.identity.CertPEM())})
	s.put("certs", "ca", object{"cert": string(s.authority.CertPEM())})
	s.put("certs", "own", object{"cert": string(s.identity.CertPEM()), "key": string(s.identity.KeyPEM())})
}

func (s *scenario) addCallers() {
	for _, name := range []string{"ann", "bob"} {
		consumer := generate[spec.Consumer](s.values)
		consumer["keys"] = []any{keyHash(name + "-key")}
		s.put("consumers", name, consumer)
	}
	for _, name := range []string{"acme", "globex"} {
		s.put("tenants", name, generate[spec.Tenant](s.values))
	}
	for _, name := range []string{"main", "other"} {
		s.put("policies", name, generate[spec.Policy](s.values))
	}
	s.put("policies", "wide", object{"limit": 200, "window": "24h"}) // for all routes together
}

func (s *scenario) addClusters() {
	for i, name := range []string{"one", "two", "three"} {
		s.put("clusters", name, s.cluster(s.backends[backendNames[i]]))
	}
	s.put("clusters", "shadow", object{"destinations": object{"first": s.shadow}})
	if s.chance(0.7) { // otherwise it may be announced
		s.put("clusters", "auth", object{"destinations": object{"first": s.auth}})
	}
}

// cluster returns a cluster in which no request has a choice of destinations, because balancing is random.
func (s *scenario) cluster(address string) object {
	c := generate[spec.Cluster](s.values)
	if c["tls"] != nil {
		address = s.secure
		child(c, "tls")["ca"] = "certs:ca"
	}
	child(c, "destinations")["first"] = object{"address": address, "version": "1.0.0"}
	if s.chance(0.3) {
		child(c, "destinations")["second"] = object{"address": s.backends["c"], "status": pick(s.values, "draining", "degraded")}
		child(c, "health")["passive"] = object{"enabled": false}
	}
	return c
}

func (s *scenario) route(id string) object {
	r := generate[spec.Route](s.values)
	base := "/" + id
	if s.chance(0.15) { // routes compete for requests
		base = pick(s.values, "/r1", "/r1/x", "/orders", "/auth", "")
	}
	if s.chance(0.1) {
		r["pathRegex"] = base + pick(s.values, "/.*", "/(x|api)", "(/.*)?")
	} else {
		r["path"] = base + pick(s.values, "/{**rest}", "/{**rest}", "/{**rest}", "/{id}", "/x", "/")
	}
	if base != "" && s.chance(0.2) {
		r["pathRemovePrefix"] = base
	}
	if s.chance(0.25) {
		r["listeners"] = []any{pick(s.values, namedListeners...), "http"}
	}
	s.addAction(r)
	return r
}

// addAction decides what responds to the requests of a route.
func (s *scenario) addAction(r object) {
	switch s.IntN(14) {
	case 0:
		r["redirect"] = generate[spec.Redirect](s.values)
	case 1:
		r["respond"] = generate[spec.Respond](s.values)
	case 2:
		r["static"] = generate[spec.Static](s.values)
	case 3:
		s.addSplit(r)
	case 4, 5, 6:
		r["cluster"] = pick(s.values, s.types["ClusterID"]...)
	default:
		r["backends"] = []any{pick(s.values, s.types["Address"]...)}
	}
}

// addSplit adds a split that doesn't rotate, because rotations start at random.
func (s *scenario) addSplit(r object) {
	first := generate[spec.Share](s.values)
	first["cluster"] = "one"
	first["weight"] = 1
	second := generate[spec.Share](s.values)
	second["cluster"] = "two"
	second["weight"] = 0
	if s.chance(0.5) {
		r["splitOn"] = pick(s.values, s.types["HashOn"]...)
		second["weight"] = 1
	}
	r["split"] = []any{first, second}
}

// addAnnouncements adds services, some of which have the id or the paths of a route or a cluster in the files.
func (s *scenario) addAnnouncements() {
	for _, id := range []string{"orders", "auth", "r2", "stock"} {
		if s.chance(0.3) {
			continue
		}
		address := s.backends[pick(s.values, backendNames...)]
		if id == "auth" {
			address = s.auth
		}
		s.announce(id, pick(s.values, "/"+id, "/"+id, "/r3/x"), address)
	}
	if s.chance(0.3) { // a second definition of the route
		s.announce("stock", "/stock/x", s.secure)
	}
}

func (s *scenario) announce(id, base, address string) {
	number := len(s.announcements)
	instance := generate[spec.Instance](s.values)
	instance["routeId"] = id
	instance["instanceId"] = fmt.Sprint("i", number)
	instance["startedAt"] = fmt.Sprintf("2001-01-01T00:00:%02dZ", number)
	instance["address"] = address
	instance["path"] = base + "/{**rest}"
	if s.chance(0.3) {
		instance["pathRemovePrefix"] = base
	}
	if s.chance(0.5) {
		instance["endpoints"] = []any{generate[spec.Endpoint](s.values)}
	}
	endpoints, _ := instance["endpoints"].([]any)
	for _, endpoint := range endpoints {
		endpoint.(object)["path"] = fmt.Sprint(base, lookUp(endpoint, "path"))
	}
	s.announcements = append(s.announcements, instance)
	s.targets = append(s.targets, routeTarget(instance))
}

// String returns the configuration with one value on each line.
func (s *scenario) String() string {
	var b strings.Builder
	for _, name := range sortedNames(s.files) {
		fmt.Fprintf(&b, "%s:\n", name)
		for _, kind := range sortedNames(s.files[name]) {
			entries, _ := s.files[name][kind].(object)
			for _, id := range sortedNames(entries) {
				if kind != "certs" {
					fmt.Fprintf(&b, "  %s.%s: %s\n", kind, id, compact(entries[id]))
				}
			}
		}
	}
	for _, instance := range s.announcements {
		fmt.Fprintf(&b, "announced: %s\n", compact(instance))
	}
	for _, manifest := range s.manifests {
		fmt.Fprintf(&b, "kubernetes: %s\n", compact(manifest))
	}
	fmt.Fprintf(&b, "backends: %v\nlisteners: %v", s.backends, s.listeners)
	return b.String()
}
