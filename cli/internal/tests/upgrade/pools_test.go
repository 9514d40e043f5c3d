//go:build unix

package upgrade

import (
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
)

// The pools are small, so that the values in a configuration and in requests often meet.
var (
	requestHosts = []string{"shop.example.com", "api.example.com", "acme.example.com", "www.shop.example.com"}
	headerNames  = []any{"X-A", "X-A", "X-API-Key", "X-API-Key", "Authorization", "Cookie", "X-User-Id", "X-Tenant-Id", "X-Forwarded-For", "X-Forwarded-Proto", "Cache-Control", "Set-Cookie", "Host", "X_A"}
	networks     = []any{"127.0.0.0/8", "127.0.0.0/8", "192.0.2.0/24", "192.0.2.1", "10.0.0.0/8"}
	words        = []any{"a", "b"}
)

const (
	password = "password"
	past     = "2001-01-01T00:00:00Z"
	future   = "2201-01-01T00:00:00Z"
)

func keyHash(key string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(key))) }

func passwordHash() string {
	sum := sha1.Sum([]byte(password))
	return "{SHA}" + base64.StdEncoding.EncodeToString(sum[:])
}

// typePools returns the values for the types of package spec that are written as text, by the name of the type.
func typePools(s *servers) map[string][]any {
	return map[string][]any{
		"Address":        {s.backends["a"], s.backends["b"], s.backends["c"]},
		"CIDR":           networks,
		"ClusterID":      {"one", "two", "three", "orders"},
		"HashOn":         {"ip", "path"}, // every request has these; without its key, a request is balanced at random
		"HeaderName":     headerNames,
		"HeaderPattern":  {"X-A", "X-User-*"},
		"HeaderValue":    {"a", "b", "a", "secret:key", "no-store"},
		"Host":           {"shop.example.com", "api.example.com", "*.example.com"},
		"ListenerName":   {"public", "inner", "partner", "http", "https"},
		"MediaType":      {"text/plain", "text/html"},
		"Method":         {"GET", "GET", "POST", "HEAD", "OPTIONS"},
		"Name":           {"main", "main", "other"},
		"Origin":         {"https://shop.example.com", "https://*.example.com", "*"},
		"PasswordHash":   {passwordHash()},
		"Path":           {"/api", "/x", "/{id}"},
		"Pin":            {keyHash("no certificate")},
		"Prefix":         {"/api", "/x", "/"},
		"RateBy":         {"client", "route", "caller", "tenant", "all", "header:X-A"},
		"Regex":          {"a|b", "/x", "^/r[0-9]+", ".*"},
		"RequestText":    {"{client}", "{scheme}://{host}{uri}", "{header:X-A}", "{caller}", "/api"},
		"RetryOn":        {"connect", "reset", "503", "500"},
		"ConsumerTenant": {"*", "acme"},
		"RoutePattern":   {"*", "*", "r1*"},
		"SecretRef":      {"secret:key"},
		"ServiceURL":     {s.auth + "/check"},
		"Size":           {"1MB", "8MiB", "8B"},
		"Status":         {500, 503, 404},
		"StatusClass":    {"404", "4xx", "5xx"},
		"TLSRef":         {"certs:ca"},
		"Target":         {"/x", "https://shop.example.com/x?a=b", "https://{host}/api"},
		"TenantID":       {"acme", "globex", "initech"},
		"Time":           {past, future, future},
		"TokenHash":      {keyHash("ann-key"), keyHash("bob-key")},
		"TrustedProxy":   {"loopback", "127.0.0.0/8", "private", "192.0.2.0/24"},
		"URL":            {s.issuer.URL},
		"Upgrade":        {"tcp"},
		"Users":          {"ann:" + passwordHash()},
	}
}

// fieldPools returns the values of the fields for which those of their type have no meaning, or would
// often stop all requests of a seed. The keys are "Type.field".
func fieldPools(s *servers, dir string) map[string][]any {
	return map[string][]any{
		"APIKey.query":                     {"key"},
		"APIKey.scheme":                    {"Bearer"},
		"Access.ipAllowList":               {"127.0.0.0/8"},
		"Access.ipDenyList":                {"192.0.2.0/24", "10.0.0.0/8"},
		"ActiveHealth.path":                {probePath},
		"Affinity.cookie":                  {"route"},
		"Cache.cookies":                    {"lang", "sid"},
		"Cache.ignoreCookies":              {"_ga*", "lang"},
		"Cache.ignoreQuery":                {"utm_*", "a"},
		"CircuitBreaker.minimumThroughput": {1000}, // a breaker may learn of a failure after the client
		"Claim.allowedValues":              {"admin", "user"},
		"Claim.type":                       {"roles"},
		"Claim.value":                      {"admin", "user"},
		"ClientCertificates.mode":          {"optional", "optional", "required"},
		"Consumer.username":                {"carol@example.com"},
		"Edge.permitLimit":                 {200, 1000},
		"Edge.rate":                        {"wide"},
		"ErrorPage.file":                   {dir + "/www/index.html"},
		"ForwardAuth.cluster":              {"auth"},
		"ForwardAuth.signIn":               {"https://shop.example.com/login"},
		"Grant.paths":                      {"/**", "/orders/**"},
		"Grant.routes":                     {"*", "orders"},
		"Headers.proxyProtocol":            {"192.0.2.0/24"},     // the test's client doesn't speak that protocol
		"HTTPSRedirect.enabled":            {false, false, true}, // it answers all requests of a listener
		"Identity.headers":                 {"sub", "roles"},
		"Injection.percent":                {100},
		"Instance.allowAnonymous":          {false, false, true},
		"Injection.status":                 {503},
		"Instance.version":                 {"1.0.0", "2.0.0"},
		"Introspection.endpoint":           {s.auth + "/introspect"},
		"Introspection.scopes":             {"write"},
		"Listener.proxyProtocol":           {"192.0.2.0/24"},
		"Match.name":                       {"X-A", "a"},
		"Mirror.cluster":                   {"shadow"},
		"Plans.claim":                      {"roles"},
		"Policy.burst":                     {2},
		"Policy.limit":                     {3, 20, 100},
		"Provider.algorithms":              {"ES256", "ES256", "RS256"},
		"Provider.audience":                {"api"},
		"Provider.issuers":                 {"https://other.example.com"},
		"Provider.keys":                    {"secret:public"},
		"Provider.keysUrl":                 {s.issuer.URL + "/keys"},
		"Provider.sharedKeys":              {"secret:shared"},
		"Provider.metadataUrl":             {s.issuer.URL + "/.well-known/openid-configuration"},
		"Provider.requireHttpsMetadata":    {false},
		"Quota.limit":                      {3, 20},
		"Redirect.status":                  {301, 302, 307},
		"RedirectRule.status":              {301, 302},
		"RedirectRule.to":                  {"/x", "https://shop.example.com/"},
		"HTTPSRedirect.status":             {301, 307},
		"Respond.status":                   {200, 403, 404},
		"Retry.attempts":                   {0, 1, 2},
		"Rewrite.to":                       {"/api", "/api$0", ""},
		"Route.enabled":                    {true, true, false},
		"Route.hold":                       {"1ms"},
		"Route.order":                      {-1, 1},
		"RouteAuth.tokenQuery":             {"access_token"},
		"SendFile.directories":             {dir + "/www"},
		"SendFile.header":                  {"X-Accel-Redirect"},
		"SignedIdentity.claims":            {"roles"},
		"SignedIdentity.key":               {"certs:own"},
		"Static.directory":                 {dir + "/www"},
		"Static.fallback":                  {"index.html"},
		"Static.index":                     {"index.html", "a.txt"},
		"TLS.cert":                         {"certs:own"},
		"Tenancy.allowedClaim":             {"tenants"},
		"Tenancy.claim":                    {"tenant"},
		"Tenancy.domain":                   {"example.com"},
		"Tenancy.pathPrefix":               {"/t"},
		"Versions.default":                 {"1.0.0"},
	}
}

// alwaysSet are optional fields without which a value is invalid, or would depend on time.
var alwaysSet = []string{
	"Auth.providers", "CORS.origins", "CircuitBreaker.minimumThroughput", "Consumer.keys", "Consumer.password",
	"Consumer.routes", "Credentials.apiKey", "Edge.permitLimit", "Edge.window", "ErrorPages.pages", "Injection.status", "Policy.limit",
	"Policy.window", "Provider.authority", "Provider.requireHttpsMetadata", "Static.directory",
}

// neverSet are the fields that reflection leaves out, with the reason.
var neverSet = map[string]string{
	"ActiveHealth.port":          "probes come at random times",
	"ActiveHealth.scheme":        "probes come at random times",
	"ActiveHealth.status":        "probes come at random times",
	"Cache.staleWhileRevalidate": "revalidates after the response",
	"Cluster.destinations":       setByGenerator,
	"Cluster.discover":           "needs other servers",
	"Cluster.panicPercent":       "a destination may be ejected after the response",
	"Edge.maxMemoryPercent":      "depends on the machine",
	"Injection.delay":            "only takes time",
	"Instance.address":           setByGenerator,
	"Instance.endpointsDigest":   setByAgent,
	"Instance.instanceId":        setByGenerator,
	"Instance.lastResort":        setByAgent,
	"Instance.openapi":           "is fetched at any time",
	"Instance.operatorWeight":    setByAgent,
	"Instance.pathRemovePrefix":  setByGenerator,
	"Instance.ranks":             setByAgent,
	"Instance.starting":          "has no address",
	"Instance.routeId":           setByGenerator,
	"Instance.startedAt":         setByGenerator,
	"Instance.tunnel":            "needs a client for tunnels",
	"Listener.address":           setByGenerator,
	"Meta.managedBy":             setByAgent,
	"Provider.login":             "needs a browser",
	"Route.backends":             setByGenerator,
	"Route.cluster":              setByGenerator,
	"Route.path":                 setByGenerator,
	"Route.pathRegex":            setByGenerator,
	"Route.pathRemovePrefix":     setByGenerator,
	"Route.redirect":             setByGenerator,
	"Route.respond":              setByGenerator,
	"Route.routeId":              setByGenerator,
	"Route.split":                setByGenerator,
	"Route.splitOn":              setByGenerator,
	"Route.static":               setByGenerator,
	"Route.steps":                "the program has no custom steps",
	"Route.type":                 setByGenerator,
	"Static.file":                setByGenerator,
}

const (
	setByGenerator = "depends on other fields, so the generator sets it"
	setByAgent     = "the agent sets it"
)
