package ingress

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// external has the annotations for external authentication.
type external struct {
	url, signIn string
	headers     []spec.HeaderName
	method      spec.Method
	changes     []headerChange // of the request to the service
}

func (a *annotations) readBasic() {
	kind, name, format := a.take("auth-type"), a.take("auth-secret"), a.take("auth-secret-type")
	if kind == "" && name == "" {
		return
	}
	realm := a.realm()
	if kind != "basic" || !slices.Contains([]string{"", "auth-file", "auth-map"}, format) {
		a.close("auth-type must be basic, and auth-secret-type auth-file or auth-map")
		return
	}
	text, err := a.secret(name, "auth")
	if format == "auth-map" {
		text, err = a.userMap(name)
	}
	if err != nil {
		a.close("auth-secret %.260q: %v", name, err)
		return
	}
	c := &spec.Credentials{Basic: true, Realm: realm}
	var users strings.Builder
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		name, rest, _ := strings.Cut(line, ":")
		hash, _, _ := strings.Cut(rest, ":") // a comment may follow
		if user := new(spec.Users); user.UnmarshalText([]byte(name+":"+hash+"\n")) == nil {
			users.WriteString(string(*user))
		} else {
			a.ignore("auth-secret has a line without a hash of the types bcrypt (cost up to 12), $apr1$ or {SHA}")
		}
	}
	c.Users, a.settings.route.Credentials = spec.Users(users.String()), c
	if c.Users == "" { // the route would accept the operator's consumers
		a.close("auth-secret has no usable user")
	}
}

func (a *annotations) realm() string {
	const absent = "Authentication required"
	c := &spec.Credentials{Basic: true, Realm: cmp.Or(a.take("auth-realm"), absent)}
	if _, err := decode("gateway/routes/realm", &spec.Route{Path: "/", Cluster: "any", Credentials: c}); err != nil {
		a.ignore("auth-realm is not used: %v", err)
		return absent
	}
	return c.Realm
}

// userMap returns the lines of an htpasswd file for a Secret that has a key for each user.
func (a *annotations) userMap(reference string) (string, error) {
	secret := a.ownSecret(reference)
	if secret == nil {
		return "", errNoSecret
	}
	var lines strings.Builder
	for user, hash := range xslices.ByKey(secret.Data) {
		if kuberoutes.PasswordHash.Match(hash) {
			fmt.Fprintf(&lines, "%s:%s\n", user, bytes.TrimSpace(hash))
		}
	}
	return lines.String(), nil
}

func (a *annotations) ownSecret(reference string) *kuberoutes.Secret {
	return kuberoutes.Get[*kuberoutes.Secret](a.t.Objects, kuberoutes.Secrets, a.ref.Namespace, strings.TrimPrefix(reference, a.ref.Namespace+"/"))
}

// secret returns one value of a Secret, which must be in the namespace of the Ingress.
func (a *annotations) secret(reference, key string) (string, error) {
	secret := a.ownSecret(reference)
	switch {
	case secret == nil:
		return "", errNoSecret
	case len(secret.Data[key]) == 0:
		return "", fmt.Errorf("it has no key %s", key)
	}
	return string(secret.Data[key]), nil
}

var (
	hostVariables = strings.NewReplacer("$host", "{host}", "$http_host", "{host}", "$best_http_host", "{host}")
	urlVariables  = strings.NewReplacer(
		"$scheme://{host}$request_uri", "{url}", "$scheme://{host}$escaped_request_uri", "{url}", "$escaped_request_uri", "{uri}", "$request_uri", "{uri}")
)

func (a *annotations) readExternal() {
	e := &external{url: a.take("auth-url")}
	if e.url == "" {
		return
	}
	a.settings.auth, e.headers = e, list[spec.HeaderName](a.take("auth-response-headers"))
	e.method = checkedText[spec.Method](a, "auth-method", a.take("auth-method"))
	e.changes = []headerChange{{from: "auth-request-redirect", name: "X-Auth-Request-Redirect", value: cmp.Or(a.take("auth-request-redirect"), "$request_uri")}}
	if e.method != "" {
		e.changes = append(e.changes, headerChange{name: "X-Original-URI", value: "$request_uri"}, headerChange{name: "X-Scheme", value: "$scheme"})
	}
	if s := a.parseSnippet("auth-snippet"); s != nil {
		e.changes = append(e.changes, slices.DeleteFunc(s.request, headerChange.isOfConnection)...)
	}
	parameter := cmp.Or(a.take("auth-signin-redirect-param"), "rd")
	e.signIn = urlVariables.Replace(hostVariables.Replace(a.take("auth-signin")))
	if e.signIn == "" {
		return
	}
	if strings.Contains(e.signIn, "$") {
		a.close("auth-signin may have only the variables $host, $request_uri and $escaped_request_uri, and $scheme://$host$request_uri")
	}
	if _, query, has := strings.Cut(e.signIn, "?"); !has {
		e.signIn += "?" + parameter + "={url}"
	} else if !strings.Contains("&"+query, "&"+parameter+"=") {
		e.signIn += "&" + parameter + "={url}"
	}
}

// authenticate lets a route ask the service of auth-url. A namespace must not reach arbitrary addresses through the gateway,
// because the service's refusals are passed to the client.
func (b *builder) authenticate(e *external) error {
	if e == nil {
		return nil
	}
	text := hostVariables.Replace(e.url)
	own := strings.Contains(text, "://{host}/")
	text = strings.Replace(text, "://{host}/", "://own/", 1)
	if b.name != "" && !isWildcard(b.name) && b.aliases == nil {
		text = strings.ReplaceAll(text, "{host}", b.name)
	}
	u, err := url.Parse(text)
	if err != nil || strings.ContainsAny(text, "${") || u.Scheme != "http" && u.Scheme != "https" {
		return fmt.Errorf("auth-url %.200q must be an http or https URL, with no other variable than $host; in its path and query, that needs a rule for a single host", e.url)
	}
	f := &spec.ForwardAuth{ResponseHeaders: e.headers, SignIn: e.signIn, OriginalHeaders: true, Path: spec.Prefix(u.RequestURI()), Method: e.method}
	f.FromRequest = map[spec.HeaderName]spec.RequestText{"Host": spec.RequestText(u.Host)}
	if own {
		f.FromRequest["Host"] = "{host}"
	}
	for _, c := range e.changes {
		if f.FromRequest[c.header()], err = b.valueOf(c); err != nil {
			return err
		}
	}
	b.route.ForwardAuth = f
	served := b.t.hosts[u.Hostname()]
	if own {
		served = b.host
	}
	if served != nil && served.main != nil && served.paths == nil { // an alias
		served = served.main
	}
	_, notAddress := netip.ParseAddr(u.Hostname())
	switch service := kuberoutes.ServiceHost.FindStringSubmatch(u.Hostname()); {
	case service != nil:
		f.Cluster, err = b.authService(service[2], service[1], u)
	case served != nil && u.Hostname() != "" && len(served.items) > 0:
		f.Cluster, err = b.authPath(served, u.Path)
	case u.Scheme == "https" && notAddress != nil:
		f.URL, f.Path = spec.ServiceURL(u.String()), ""
	case b.path.item.class.allows(externalName):
		c := new(spec.Cluster)
		kuberoutes.Reach(c, u.Scheme, u.Host)
		f.Cluster, err = b.addCluster(b.path.item, c, &settings{}, "", "auth")
	default:
		err = fmt.Errorf("it must name SERVICE.NAMESPACE.svc, the host of an Ingress, or another host name with https; for any other address, %s", needs(externalName))
	}
	if err != nil {
		return fmt.Errorf("auth-url %.200q: %w", e.url, err)
	}
	return nil
}

func (b *builder) authService(namespace, name string, u *url.URL) (spec.ClusterID, error) {
	i := b.path.item
	service := b.t.Objects.Service(namespace, name)
	if namespace != i.ref.Namespace && !i.class.allows(foreignAuth) && (service == nil || !kuberoutes.Grants(service, i.ref.Namespace)) {
		return "", fmt.Errorf("a Service in another namespace needs the annotation %s: %s; for all Services, %s", AllowNamespaces, i.ref.Namespace, needs(foreignAuth))
	}
	var to backend
	to.Service.Name = name
	to.Service.Port.Number, _ = strconv.Atoi(cmp.Or(u.Port(), nginxconf.DefaultPorts[u.Scheme]))
	return b.cluster(i, namespace, &to, &settings{authenticates: true, source: "auth " + u.Scheme, backendTLS: u.Scheme == "https", backendName: u.Hostname(), verifies: !i.class.allows(unverifiedTLS)})
}

// authPath returns the cluster to which a host sends a path. Anybody can reach it there, so it needs no grant.
func (b *builder) authPath(h *host, text string) (spec.ClusterID, error) {
	var longest *path
	for _, p := range h.paths {
		matches := p.text == text || p.kind == characters && strings.HasPrefix(text, p.text) || p.kind == segments && strings.HasPrefix(text, p.text+"/")
		if p.kind == expression {
			regex, err := regexp.Compile("(?i)^(?:" + p.text + ")")
			matches = err != nil || regex.MatchString(text)
		}
		if matches && p.item.settings.canary == nil && (longest == nil || len(p.text) > len(longest.text) || p.isExact) {
			longest = p
		}
	}
	if longest == nil || longest.backend == nil || h.restricts() || longest.item.closed != "" || !longest.item.settings.onlyForwards() {
		return "", errors.New("no Ingress serves this path without restrictions and without rewrite-target")
	}
	return b.cluster(b.path.item, longest.item.ref.Namespace, longest.backend, &longest.item.settings)
}

func (h *host) restricts() bool {
	return h.closer != nil || h.clients != nil || h.snippet != nil && (h.snippet.rules != nil || h.snippet.end != nil || h.snippet.script != nil)
}

// onlyForwards reports whether the backends receive all requests of the paths, at the same paths.
func (s *settings) onlyForwards() bool {
	return !s.restricts() && s.rewrite == "" && s.redirect == nil && (s.snippet == nil || s.snippet.script == nil)
}
