package spec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"pgregory.net/rapid"
)

// random returns a random valid value of the type of example. Every field may be missing. Fields that depend on
// each other are adjusted at the end.
func random(t *rapid.T, example any) any {
	v := reflect.New(reflect.TypeOf(example))
	randomStruct(t, v.Elem())
	return v.Interface()
}

func randomStruct(t *rapid.T, v reflect.Value) {
	for _, f := range plans[v.Type()].fields {
		if f.required || rapid.IntRange(0, 2).Draw(t, f.name+"?") == 0 {
			randomValue(t, v.FieldByIndex(f.index), f)
		}
	}
	if notes := v.FieldByName("Annotations"); notes.IsValid() && rapid.Bool().Draw(t, "x?") {
		notes.Set(reflect.ValueOf(rapid.MapOfN(rapid.StringMatching(`x-[a-z]{1,5}`), annotations(), 1, 3).Draw(t, "x")))
	}
	settle(t, v.Addr().Interface())
}

func annotations() *rapid.Generator[json.RawMessage] {
	return rapid.Map(rapid.SampledFrom([]string{`1`, `-2.50`, `"<&>é"`, `true`, `null`, `[]`, `{}`, `{"a":[1,{"b":"c"}]}`}),
		func(s string) json.RawMessage { return json.RawMessage(s) })
}

func randomValue(t *rapid.T, v reflect.Value, f *field) {
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		randomValue(t, v.Elem(), f)
	case v.Type() == rawType:
		v.SetBytes([]byte(`{"a":` + string(annotations().Draw(t, "raw")) + `}`))
	case isText(v.Type()):
		randomText(t, v, f)
	case v.Kind() == reflect.Struct:
		randomStruct(t, v)
	case v.Kind() == reflect.Slice:
		randomSlice(t, v, f)
	case v.Kind() == reflect.Map:
		randomMap(t, v)
	default:
		randomScalar(t, v, f)
	}
}

// randomSlice returns no duplicates, because most lists don't allow them.
func randomSlice(t *rapid.T, v reflect.Value, f *field) {
	v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	seen := map[string]bool{}
	for range rapid.IntRange(0, 3).Draw(t, "length") {
		item := reflect.New(v.Type().Elem()).Elem()
		randomValue(t, item, f)
		if text := string(Encode(item.Interface())); !seen[text] {
			seen[text] = true
			v.Set(reflect.Append(v, item))
		}
	}
	if f.name == "allowedValues" {
		v.Set(reflect.ValueOf(slices.DeleteFunc(v.Interface().([]string), func(s string) bool { return s == "" })))
	}
	if v.Len() == 0 && (f.name == "allowedValues" || f.access.kind == accessAllow && !f.access.orEmpty) {
		v.SetZero()
	}
}

// randomMap returns no names that differ only in case.
func randomMap(t *rapid.T, v reflect.Value) {
	v.Set(reflect.MakeMap(v.Type()))
	seen := map[string]bool{}
	for range rapid.IntRange(0, 3).Draw(t, "size") {
		name, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		randomValue(t, name, &field{})
		randomValue(t, value, &field{})
		if folded := strings.ToLower(name.String()); folded != "" && !seen[folded] {
			seen[folded] = true
			v.SetMapIndex(name, value)
		}
	}
}

func randomScalar(t *rapid.T, v reflect.Value, f *field) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(randomString(f).Draw(t, "text"))
	case reflect.Bool:
		v.SetBool(rapid.Bool().Draw(t, "truth"))
	case reflect.Float64:
		v.SetFloat(rapid.Float64Range(f.bounds.minValue, max(f.bounds.maxValue, 1)).Draw(t, "number"))
	default:
		v.SetInt(randomInt(f.bounds).Draw(t, "count"))
	}
}

func randomString(f *field) *rapid.Generator[string] {
	if f.enum != nil {
		return rapid.SampledFrom(f.enum)
	}
	least := 0
	if f.required {
		least = 1
	}
	return rapid.StringN(least, 8, -1)
}

func randomInt(b bounds) *rapid.Generator[int64] {
	least, most := int64(b.minValue), int64(math.MaxInt64)
	if b.max != "" {
		most = int64(b.maxValue)
	}
	return rapid.OneOf(rapid.Int64Range(least, most), rapid.Just(least), rapid.Just(most))
}

// texts contains patterns for valid strings of each type.
var texts = map[reflect.Type]string{
	reflect.TypeFor[RouteID]():        `[a-z0-9]([a-z0-9._-]{0,5}[a-z0-9])?`,
	reflect.TypeFor[RoutePattern]():   `[A-Z0-9][a-z0-9._-]{0,5}\*?|\*`,
	reflect.TypeFor[ConsumerTenant](): `[A-Z0-9]{1,5}|\*`,
	reflect.TypeFor[TenantID]():       `[A-Z0-9]([a-z0-9._-]{0,5}[a-z0-9])?`,
	reflect.TypeFor[ClusterID]():      `[A-Z0-9]([a-z0-9._-]{0,5}[a-z0-9])?`,
	reflect.TypeFor[DestinationID]():  `[A-Z0-9]([a-z0-9._-]{0,5}[a-z0-9])?`,
	reflect.TypeFor[Name]():           `[A-Z0-9]([a-z0-9_-]{0,5}[a-z0-9])?`,
	reflect.TypeFor[Path]():           `(/[a-z%]{0}([a-zé|+~"]([a-zé |+~"]{0,3}[a-zé|+~"])?|%2[Ff]|%41))(/\{[a-z]{1,5}\})?(/\{\*\*?[A-Z]\})?/?`,
	reflect.TypeFor[Prefix]():         `/|(/[a-z][a-z0-9.:@é]{0,5}){1,3}/?`,
	reflect.TypeFor[Regex]():          `\^/[a-z]{1,3}(\(\?P<n>[a-z]\))?\.\*\$?`,
	reflect.TypeFor[Host]():           `(\*\.)?[a-zA-Z]{1,4}(-[a-z0-9])?\.(com|example)\.?|127\.0\.0\.[1-9]|\[::[1-9a-f]\]`,
	reflect.TypeFor[Upgrade]():        `x[a-z]{1,7}(/1)?`,
	reflect.TypeFor[Method]():         `[A-Z]{3,7}`,
	reflect.TypeFor[CIDR]():           `10\.0\.0\.0/8|192\.168\.[1-9]\.[1-9]|fd00::/8|::1`,
	reflect.TypeFor[TrustedProxy]():   `loopback|private|10\.[0-9]\.0\.0/16`,
	reflect.TypeFor[Address]():        `(https?|HTTP)://([a-zA-Z]{1,6}|127\.0\.0\.1|\[::1\])(:[1-9][0-9]{0,3})?/?`,
	reflect.TypeFor[URL]():            `https://[a-z]{1,6}(:[1-9][0-9]{0,3})?(/[a-z]{1,3}){0,2}`,
	reflect.TypeFor[ServiceURL]():     `https?://[a-z]{1,6}(:[1-9][0-9]{0,3})?(/[a-z]{1,3}){0,2}(\?[a-z]=[a-z%]{0}[a-z]{1,3})?`,
	reflect.TypeFor[StatusClass]():    `[45](xx|XX|[0-9]{2})`,
	reflect.TypeFor[Origin]():         `\*|(https?|tauri)://(\*\.)?[a-zA-Z]{1,6}(:[1-9][0-9]{0,3}|:\*)?`,
	reflect.TypeFor[Target]():         `/([a-z]{1,3}|%2[Ff]|\{[a-z_]{1,3}\})(/\{x\}\{y\})?(\?[a-z=&%]{0}[a-z=&]{0,6})?(#[a-z]{0,2})?|(https?|HTTPS)://[a-zA-Z]{1,6}(:[1-9]{1,4})?(/[a-z]{0,3}(\{a\})?)?(\?a=b)?`,
	reflect.TypeFor[HeaderName]():     `X[-_][A-Za-z0-9]{1,6}`,
	reflect.TypeFor[HeaderPattern]():  `Y-[A-Za-z0-9]{1,6}(-\*)?`,
	reflect.TypeFor[RequestText]():    `([a-z;"é]|\{\{|\{host\}|\{header:X-A\}){1,4}`,
	reflect.TypeFor[HeaderValue]():    `[a-z0-9<>&,;=:"\\é]{1,8}`,
	reflect.TypeFor[MediaType]():      `text/(html|plain|\*)(; charset=utf-8)?`,
	reflect.TypeFor[RateBy]():         `client|route|caller|tenant|all|header:X-[a-z]`,
	reflect.TypeFor[HashOn]():         `ip|path|header:X-[a-z]|cookie:[a-z]|query:[a-z]{1,3}`,
	reflect.TypeFor[TokenHash]():      `[0-9a-fA-F]{64}`,
	reflect.TypeFor[PasswordHash]():   `\$2[aby]\$1[012]\$[./A-Za-z0-9]{53}`,
	reflect.TypeFor[Users]():          `[a-z]{1,5}:\{SHA\}[A-Za-z0-9]{27}=`,
	reflect.TypeFor[PathPattern]():    `/[a-z]{1,3}(/\{x\})?(/\*\*)?`,
	reflect.TypeFor[Authenticator]():  `(provider|users|step|consumer|certificate:certs):[a-z]{1,3}|forwardAuth:(http://)?[a-z]{1,3}/[a-z]`,
	reflect.TypeFor[TLSRef]():         `certs:[a-z]{1,5}`,
	reflect.TypeFor[WebhookURL]():     `secret:[a-z]{1,5}|https://[a-z]{1,5}/[a-z]{1,5}`,
	reflect.TypeFor[SecretRef]():      `secret:[a-z]{1,5}`,
	reflect.TypeFor[Pin]():            `([0-9A-F]{2}:){31}[0-9a-f]{2}`,
	reflect.TypeFor[RetryOn]():        `connect|reset|timeout|[45][0-9]{2}`,
	reflect.TypeFor[ListenAddress]():  `([a-z]{1,5}|\*|127\.0\.0\.1)?:[0-9]{1,4}|http://\*:[0-9]{1,4}`,
	reflect.TypeFor[ListenerName]():   `https?|[A-Z][0-9]`,
	reflect.TypeFor[ListenerURL]():    `https://([a-z]{1,5}|\*|127\.0\.0\.1)?:[0-9]{1,4}`,
	reflect.TypeFor[ListenerRange]():  `(\*|10\.0\.0\.0/8):80(-90)?`,
	reflect.TypeFor[Status]():         `[1-5][0-9]{2}`,
	reflect.TypeFor[Time]():           `20[0-9]{2}-1[0-2]-[0-2][1-9]T1[0-9]:[0-5][0-9]:[0-5][0-9](\.[0-9]{1,9})?(Z|\+0[0-9]:30)`,
}

func randomText(t *rapid.T, v reflect.Value, f *field) {
	switch v.Type() {
	case durationType:
		v.SetInt(randomInt(f.bounds).Draw(t, "duration"))
		return
	case reflect.TypeFor[Size]():
		v.SetInt(randomInt(f.bounds).Draw(t, "size"))
		return
	}
	text := rapid.StringMatching(texts[v.Type()]).Draw(t, v.Type().Name())
	reader := v.Addr().Interface().(interface{ UnmarshalText([]byte) error })
	if err := reader.UnmarshalText([]byte(text)); err != nil {
		t.Fatalf("%s does not read %q: %v", v.Type(), text, err)
	}
}

// settle adjusts fields that depend on each other.
func settle(t *rapid.T, value any) {
	switch v := value.(type) {
	case *Maintenance:
		v.From = Time{} // only the key of a planned one takes it
	case *Route:
		settleRoute(t, v)
	case *PathPolicy:
		v.Refuse = slices.DeleteFunc(v.Refuse, func(s string) bool { return slices.Contains(v.Allow, s) || slices.Contains(v.Keep, s) })
	case *Match:
		*v = Match{Name: "n", Values: []string{fmt.Sprintf("%x", v.Name)}}
	case *Cache:
		if v.Lifetime != nil && *v.Lifetime < Duration(time.Millisecond) {
			*v.Lifetime = 0
		}
		if v.Query, v.Cookies = nil, nil; v.IgnoreQuery != nil {
			v.IgnoreQuery = []string{"utm_*"}
		} else {
			v.Query, v.Cookies = []string{"page"}, []string{"lang"}
		}
		if v.IgnoreCookies != nil {
			v.IgnoreCookies = []string{"_ga*"}
		}
		v.MaxResponseBytes = min(v.MaxResponseBytes, maxCacheResponse)
	case *Retry:
		v.Methods = slices.DeleteFunc(v.Methods, func(m Method) bool { return !slices.Contains(idempotent, m) })
	case *DefaultRetry:
		v.Methods = slices.DeleteFunc(v.Methods, func(m Method) bool { return !slices.Contains(idempotent, m) })
	case *Claim:
		if v.Value != "" {
			v.AllowedValues = nil
		}
	case *Redirect:
		v.Status = rapid.SampledFrom([]int{0, 301, 308}).Draw(t, "status")
	case *HTTPSRedirect:
		v.Status = rapid.SampledFrom([]int{0, 302, 308}).Draw(t, "status")
		v.Host = Host(strings.TrimPrefix(string(v.Host), "*."))
	case *ListenerCertificates:
		if v.CA == "" || v.Mode == "off" {
			*v = ListenerCertificates{Mode: "off"}
		}
	case *HSTS:
		v.Preload = v.Preload && v.IncludeSubDomains && *v.MaxAge >= preloadAge
	case *Respond:
		v.Status = 404
	case *Rewrite:
		v.To = rapid.StringMatching(`|(/|\$\{0\})[a-z@]{0,3}(%2[Ff]|\$\$|\$\{0\})?(/\$0)?/?`).Draw(t, "to")
	case *Share:
		settleTransforms(t, &Transforms{Request: v.Request, Response: v.Response})
		for _, h := range []*HeaderChanges{v.Request, v.Response} {
			if h != nil {
				h.FromRequest = nil
			}
		}
	case *Transforms:
		settleTransforms(t, v)
	case *HeaderChanges:
		settleHeaders(v)
	case *Listener:
		if v.Edge != nil {
			v.Edge.MaxInflightBytes, v.Edge.ProtectMemory = 0, nil
		}
	case *Policy:
		if v.CountsCallersTogether() {
			v.Burst = 0
		}
		v.Limit = max(v.Limit, 1)
		if !slices.Contains([]RateBy{"caller", "tenant", "route", "all"}, v.By) {
			v.Quota = nil
		}
	case *Requirement:
		for _, list := range reflect.ValueOf(v).Elem().Fields() {
			if list.Kind() == reflect.Slice && list.Len() == 0 {
				list.SetZero()
			}
		}
		v.Hosts, v.Listeners = append(v.Hosts, "last.example"), append(v.Listeners, "last")
	case *AccessLog:
		if len(v.Fields)+len(v.RequestHeaders)+len(v.ResponseHeaders) > 0 {
			v.Format = ""
		}
	case *CookieChanges:
		v.Secure, v.Domain = new(true), Host(strings.TrimPrefix(string(v.Domain), "*."))
	case *APIKey:
		if v.Scheme != "" {
			v.Header, v.Scheme = "X-Key", "Bearer"
		}
	case *Plans:
		*v = Plans{Claim: "plan", Policies: map[string]Name{"pro": "paid"}}
	case *CORS:
		v.Origins = append(v.Origins, "https://last.example")
		v.EchoOrigin = v.EchoOrigin && slices.Contains(v.Origins, "*")
		v.Credentials = v.Credentials && (v.EchoOrigin || !slices.Contains(v.Origins, "*"))
	case *ErrorPages:
		if len(v.Pages) == 0 {
			v.Pages = map[StatusClass]ErrorPage{"404": {HTML: "missing"}}
		}
	case *ErrorPage:
		if v.File != "" || v.HTML == "" {
			v.File, v.HTML = "/srv/"+strings.Trim(v.File, "/")+"x", ""
		}
	case *Tracing:
		if v.Endpoint == "" {
			v.Endpoint = "http://a:4318"
		}
	case *Cluster:
		if v.HashOn != "" {
			v.LoadBalancing = "hash"
		}
		if v.Discover != nil {
			v.Destinations = nil
		}
		if v.MaxConnections == 0 && v.MaxConcurrent == 0 {
			v.Queue = nil
		}
	case *Queue:
		if v.OwnerRegion != "" {
			v.Scope = "cluster"
		}
	case *Discover:
		one := []Discover{{Kubernetes: &KubernetesService{"shop", "web", "80"}}, {DNS: &DNSService{"_a._tcp.b"}}, {Consul: &ConsulService{Service: "web"}}}
		scheme := v.Scheme
		*v = rapid.SampledFrom(one).Draw(t, "source")
		v.Scheme = scheme
	case *CircuitBreaker:
		v.FailureThreshold = rapid.SampledFrom([]float64{0, 0.1, 0.5, 1, 10}).Draw(t, "threshold")
	case *ActiveHealth:
		v.Timeout = min(v.Timeout, v.Interval)
		v.Host = Host(strings.TrimPrefix(string(v.Host), "*."))
		if v.Path == "" {
			v.Host, v.Status = "", nil
			v.Headers = nil
		}
	case *Injection:
		if v.Delay == 0 {
			v.Status = 503
		}
	case *TLS:
		v.SubjectAltNames = slices.DeleteFunc(v.SubjectAltNames, func(s string) bool { return s == "" })
		v.AllowSelfSigned = v.AllowSelfSigned && len(v.Pins) > 0 && len(v.SubjectAltNames) == 0
		v.ServerName, v.Unverified = Host(strings.TrimPrefix(string(v.ServerName), "*.")), false
	case *Affinity:
		v.Domain = Host(strings.TrimPrefix(string(v.Domain), "*."))
		if strings.ContainsAny(string(v.Path), "?;") {
			v.Path = "/a"
		}
	case *Certificate:
		v.Default = v.Default && len(v.Hosts)+len(v.Listeners) == 0
		v.BackendsOnly = v.BackendsOnly && !v.Default && len(v.Hosts)+len(v.Listeners) == 0
	case *Access:
		v.IPAllowList = listed(v.IPAllowList)
	case *ForwardAuth:
		v.FromRequest = oneText(v.FromRequest)
		if v.Method == "CONNECT" {
			v.Method = ""
		}
		if v.SignIn != "" {
			v.SignIn = "https://{host}/start?rd={uri}"
		}
		if v.URL == "" {
			v.Cluster = "auth"
		} else {
			v.Cluster, v.Path = "", ""
		}
	case *Credentials:
		if v.Basic = v.Basic || v.APIKey == nil; !v.Basic {
			v.Users = ""
		}
		if v.Realm != "" {
			v.Realm = "staff"
		}
	case *Auth:
		for name, provider := range v.Providers {
			if name != v.Default() {
				provider.Mode = ""
			}
			provider.Authority = cmp.Or(provider.Authority, "https://issuer")
			provider.AllowMissingIssuer = false // it needs fixed keys
			provider.Algorithms = slices.DeleteFunc(provider.Algorithms, func(name string) bool { return name[0] == 'H' })
			if len(provider.Algorithms) == 0 {
				provider.Algorithms = nil
			}
			switch {
			case provider.MetadataURL != "" || provider.Login != nil || provider.Introspection != nil:
				provider.KeysURL = ""
				provider.Keys, provider.SharedKeys = nil, nil
			case provider.KeysURL != "":
				provider.KeysURL = "https://issuer/keys?a=b"
				provider.Keys, provider.SharedKeys = nil, nil
			case len(provider.SharedKeys) > 0:
				provider.Keys, provider.Algorithms = nil, []string{"HS256"}
			}
			if provider.MetadataURL != "" {
				provider.MetadataURL = "https://inner/.well-known/openid-configuration"
			}
			for i := range provider.Issuers {
				provider.Issuers[i] = "issuer" + strconv.Itoa(i)
			}
		}
	case *Introspection:
		v.Scopes = append(v.Scopes, "last")
		if strings.HasPrefix(string(v.Endpoint), "http://") {
			v.Endpoint = ""
		}
	case *RouteAuth:
		if len(v.Claims) > 0 {
			v.Mode = ""
		}
		if v.TokenQuery != "" {
			v.TokenQuery = "access_token"
		}
	case *Consumer:
		if v.Username != "" {
			v.Username = "ann@example.com"
		}
		v.Keys = v.Keys[:min(len(v.Keys), maxConsumerKeys)]
	case *Login:
		v.Scopes, v.Parameters = []string{"openid"}, map[string]string{"prompt": "login"}
		v.CallbackPath, v.LogoutPath, v.BackchannelLogoutPath, v.Cookie = "", "", "", "" // unique among the providers
		v.Domain = Host(strings.TrimPrefix(string(v.Domain), "*."))
	case *ACME:
		v.Hosts, v.Challenge, v.KeyID, v.MACKey = append(v.Hosts, "last.example"), "dns", "", ""
		v.Listeners = slices.DeleteFunc(v.Listeners, ListenerName.IsDefault)
		if len(v.Domains) > 0 {
			v.Hosts, v.Domains = []Host{HostsOfAnnouncements}, []Host{"example.com"}
		}
	case *HostCheck:
		v.Resolver = "192.0.2.1:53"
	case *DNSProvider:
		v.Zone, v.Resolvers = "example.com", []string{"192.0.2.1:53"}
		v.Cloudflare = nil
		if v.RFC2136 == nil {
			v.Cloudflare = &CloudflareDNS{Token: "secret:token"}
		}
	case *DNSUpdates:
		v.Server, v.KeyName = "ns1.example.com", "acme"
	case *Endpoint:
		v.AllowAnonymous = v.AllowAnonymous && !v.NeedsToken()
	case *Instance:
		settleInstance(v)
		v.Endpoints, v.OpenAPI = v.Endpoints[:min(len(v.Endpoints), 1)], "/openapi.json"
	case *Headers:
		v.TrustAllProxies = v.TrustAllProxies && len(v.TrustedProxies) == 0
	case *ProbePaths:
		*v = ProbePaths{Live: v.Live}
	case *Tenancy:
		v.Domain = "example.com"
		if v.AllowedClaim != "" {
			v.Override = "allowlist"
		}
		if v.Override == "allowlist" {
			v.Resolvers = nil
		}
	case *Identity:
		if v.PassHeaders != nil {
			v.PassHeaders, v.Headers, v.ReservedHeaders, v.TrustHeaders = []HeaderName{"X-User-Id"}, nil, nil, false
		}
		v.Headers = map[HeaderName]string{"X-Email": "email"}
	case *SignedIdentity:
		v.Key = "secret:key"
	case *Grant:
		v.Hosts = listed(v.Hosts)
		v.Paths = []string{"/" + string(v.Token)}
	case *RedirectRule:
		*v = rapid.SampledFrom([]RedirectRule{{PathRegex: "/(?P<a>.*)", To: "/b/${a}?", Status: 301}, {URLRegex: "^http:", To: "https:"}}).Draw(t, "rule")
	case *SendFile:
		v.Directories = map[Prefix]string{"/a.b": "/srv/a"}
	case *Mirror:
		if v.Headers != nil {
			v.Headers.FromRequest = nil
		}
	case *Tenant:
		if v.Limits != nil {
			v.Limits.MaxConcurrentPerClient, v.Limits.SecondRate = 0, ""
		}
	case *Meta, *SecurityHeaders, *Static:
	}
}

func settleTransforms(t *rapid.T, v *Transforms) {
	if v.Request != nil && rapid.Bool().Draw(t, "host?") {
		v.Request.Set = maps.Clone(v.Request.Set)
		if v.Request.Set == nil {
			v.Request.Set = map[HeaderName]HeaderValue{}
		}
		v.Request.Set["Host"] = "b.example:8080"
	}
}

// settleHeaders ensures that no header is set twice, or both set and removed.
func settleHeaders(h *HeaderChanges) {
	set := map[string]bool{}
	maps.DeleteFunc(h.Set, func(name HeaderName, _ HeaderValue) bool {
		twice := set[cgiName(name)]
		set[cgiName(name)] = true
		return twice
	})
	h.Remove = slices.DeleteFunc(h.Remove, func(name HeaderName) bool { return set[cgiName(name)] })
	h.FromRequest = oneText(h.FromRequest)
	h.OnlySuccess = nil
}

// oneText keeps one of the texts, under a name that no other change has.
func oneText(texts map[HeaderName]RequestText) map[HeaderName]RequestText {
	if len(texts) == 0 {
		return texts
	}
	return map[HeaderName]RequestText{"From-Request": slices.Max(slices.Collect(maps.Values(texts)))}
}

// listed returns nil instead of an empty list.
func listed[T any](list []T) []T { return append([]T(nil), list...) }

func settleRoute(t *rapid.T, r *Route) {
	r.IPAllowList = listed(r.IPAllowList)
	r.RouteID, r.Type, r.Within = "", "", nil
	if !r.ActiveUntil.After(r.ActiveFrom.Time) {
		r.ActiveUntil = Time{}
	}
	if r.Path != "" {
		r.PathRegex = ""
	}
	if r.Path == "" && r.PathRegex == "" {
		r.Path = "/"
	}
	if r.ExactPath = r.ExactPath && !r.Path.Template().CatchAll(); r.ExactPath && len(r.Path) > 1 && rapid.Bool().Draw(t, "slash") {
		r.Path += "/"
	}
	r.PathRemovePrefix = Path(Template{r.Path.Template().Segments[:min(1, r.Path.Template().Literals())]}.String())
	if r.PathRegex != "" || r.Rewrite != nil {
		r.PathRemovePrefix, r.PathPrefix = "", ""
	}
	for i := range r.Split {
		r.Split[i].Cluster, r.Split[i].Weight = ClusterID(fmt.Sprint("c", i)), i+1
		for j := range r.Split[i].Cookies {
			r.Split[i].Cookies[j].Name = "n"
		}
	}
	r.AllowAnonymous = r.AllowAnonymous && !r.RequireAuth && r.Auth == nil
	if r.Auth != nil && r.Auth.ForwardAccessToken {
		r.Auth.Login, r.ForwardAuthorization = true, nil
	}
	if r.Auth != nil && r.Auth.ForwardQueryToken {
		r.Auth.TokenQuery, r.ForwardAuthorization = "access_token", nil
	}
	if r.RequireAuth && r.Auth != nil {
		r.Auth.Mode = ""
	}
	if r.Auth != nil && (!r.NeedsToken() || r.Auth.Login || r.Auth.TokenQuery != "") {
		r.Auth.RequireProof = false
	}
	if r.NeedsToken() && r.Credentials != nil && r.Credentials.APIKey == nil {
		r.Credentials = nil
	}
	settleTarget(t, r)
	r.ServeProbePaths = r.ServeProbePaths && len(r.Hosts) > 0
	if len(r.Hosts) == 0 || r.Cache != nil {
		r.ClientCertificate = nil
	}
	if r.StaticFirst != nil {
		r.StaticFirst = &Static{Directory: "/srv", RemovePrefix: "/", Headers: map[HeaderName]HeaderValue{"X-A": "b"}}
	}
	if r.PathPolicy != nil && slices.Contains(r.PathPolicy.Keep, "dotSegment") {
		r.PathRemovePrefix, r.PathPrefix = "", ""
	}
	if answers := r.Redirect != nil || r.Respond != nil || r.Static != nil; answers || r.Rewrite != nil {
		if r.PathPolicy != nil {
			r.PathPolicy.Keep = nil
		}
		if r.Changes != nil {
			r.Changes.RestorePaths = false
		}
	}
	if r.Redirect != nil || r.Respond != nil || r.Static != nil {
		r.Upgrades = nil
		r.PathRemovePrefix, r.PathPrefix, r.Rewrite, r.Timeout, r.IdleTimeout, r.KeepAliveComments, r.Mirror, r.Retry, r.Limits = "", "", nil, 0, 0, 0, nil, nil, nil
		r.Cache, r.StaticFirst, r.SendFile, r.ReplaceLocation = nil, nil, nil, nil
		if r.Changes != nil {
			r.Changes.Request, r.Changes.Query, r.Changes.ForwardPrefix = nil, nil, false
		}
	}
}

func settleTarget(t *rapid.T, r *Route) {
	kept := *r
	hides := r.Enabled != nil && !*r.Enabled
	r.Backends, r.Cluster, r.Split, r.Redirect, r.Respond, r.Static = nil, "", nil, nil, nil, nil
	r.SplitOn = ""
	switch rapid.IntRange(0, 6).Draw(t, "target") {
	case 0:
		r.Backends = append(kept.Backends, "http://last:1")
	case 1:
		r.Cluster = "c"
	case 2:
		r.SplitOn = kept.SplitOn
		r.Split = append(kept.Split, Share{Cluster: "last", Weight: 1})
		if slices.ContainsFunc(r.Split, Share.ChangesHeaders) {
			r.Cache = nil
		}
	case 3:
		r.Redirect, r.Type = &Redirect{To: "/x?"}, "redirect"
		for _, s := range r.Path.Template().Segments {
			if s.Kind != Literal {
				r.Redirect.To = Target("https://x.example/y-{" + s.Text + "}")
			}
		}
	case 4:
		r.Respond = &Respond{Status: 404, Body: "gone"}
	case 5:
		r.Static = &Static{File: "/srv/a"}
		if segments := r.Path.Template().Segments; r.PathRegex != "" || len(segments) > 0 && segments[len(segments)-1].Kind != Literal {
			r.Static = &Static{Directory: "/srv", Fallback: "index.html", APIPrefixes: []Prefix{"/api"}, FallbackForAll: true, PageViewsFirst: true, NoIndex: true, PageCacheControl: "no-store"}
		}
	default:
		if !hides {
			r.Cluster = "d"
		}
	}
}

func settleInstance(i *Instance) {
	i.RouteID, i.InstanceID, i.PathRemovePrefix = "", "", ""
	i.AllowAnonymous = i.AllowAnonymous && !i.RequireAuth && len(i.Claims) == 0
	i.Starting = i.Starting && i.Address == ""
	i.Tunnel = i.Address == "" && !i.Starting
	if !time.Time.IsZero(i.StartedAt.Time) {
		i.StartedAt.Time = i.StartedAt.UTC()
	}
}
