package gatewayapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// fixture begins with the class ours, the Gateway a/g, and the Services one and two in the namespaces a and b.
type fixture struct {
	t testing.TB
	kuberoutes.Input
	translator Translator
	out        kuberoutes.Output
	created    int64
}

const openListener = `{name:'http',port:80,protocol:'HTTP',allowedRoutes:{namespaces:{from:'All'}}}`

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, created: 1.8e9, Input: kuberoutes.Input{
		Objects: kuberoutes.Objects{}, Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.0/30")}, Now: time.Unix(1.9e9, 0),
	}}
	f.put(classes, "/ours", `spec:{controllerName:'`+kuberoutes.Controller+`'}`)
	f.put(classes, "/theirs", `spec:{controllerName:'example.com/other'}`)
	f.gateway("a/g", openListener, "")
	for _, name := range []string{"a/one", "a/two", "b/one", "b/two"} {
		f.put(kuberoutes.Services, name, `spec:{ports:[{name:'web',port:80},{name:'tls',port:443,appProtocol:'https'}]}`)
	}
	return f
}

var bareName = regexp.MustCompile(`'[^']*'|\w+:`)

// toJSON converts a text with bare names and single quotes.
func toJSON(text string) string {
	return bareName.ReplaceAllStringFunc(text, func(s string) string {
		if s[0] == '\'' {
			return `"` + s[1:len(s)-1] + `"`
		}
		return `"` + s[:len(s)-1] + `":`
	})
}

// put adds an object that is younger than all others, or replaces one and keeps its age and status.
func (f *fixture) put(kind *kuberoutes.Kind, name, fields string) {
	o := kind.New()
	if err := json.Unmarshal([]byte(toJSON("{"+fields+"}")), o); err != nil {
		f.t.Fatalf("%s: %v", fields, err)
	}
	m := o.Meta()
	f.created++
	m.Namespace, m.Name, _ = strings.Cut(name, "/")
	m.CreationTimestamp, m.Generation = time.Unix(f.created, 0), 1
	if old := f.get(kind, name); old != nil {
		m.CreationTimestamp, m.Generation = old.Meta().CreationTimestamp, old.Meta().Generation+1
		if status := statusOf(old); status.IsValid() {
			statusOf(o).Set(status)
		}
	}
	f.Objects.Put(kind, o)
}

func statusOf(o kuberoutes.Object) reflect.Value {
	return reflect.ValueOf(o).Elem().FieldByName("Status")
}

func nameOf(name string) kuberoutes.Name {
	namespace, name, _ := strings.Cut(name, "/")
	return kuberoutes.Name{Namespace: namespace, Name: name}
}

func (f *fixture) get(kind *kuberoutes.Kind, name string) kuberoutes.Object {
	return f.Objects[kind][nameOf(name)]
}

func (f *fixture) delete(kind *kuberoutes.Kind, name string) { delete(f.Objects[kind], nameOf(name)) }

// gateway adds a Gateway. more is empty, or begins with a comma.
func (f *fixture) gateway(name, listeners, more string) {
	f.put(gateways, name, `spec:{gatewayClassName:'ours',listeners:[`+listeners+`]`+more+`}`)
}

// route adds an HTTPRoute of the Gateway a/g.
func (f *fixture) route(name, hostnames, rules string) {
	f.put(httpRoutes, name, `spec:{parentRefs:[{namespace:'a',name:'g'}],hostnames:[`+hostnames+`],rules:[`+rules+`]}`)
}

func to(service string) string { return `backendRefs:[{name:'` + service + `',port:80}]` }

// secret adds a Secret whose tls.crt and ca.crt also contain the private key.
func (f *fixture) secret(name string) {
	pair := certstest.NewAuthority(f.t, "root").Issue(f.t, "example.com")
	both := append(pair.CertPEM(), pair.KeyPEM()...)
	s := &kuberoutes.Secret{Data: kuberoutes.Used[[]byte]{"tls.crt": both, "tls.key": pair.KeyPEM(), "ca.crt": both}}
	s.Metadata.Namespace, s.Metadata.Name, _ = strings.Cut(name, "/")
	f.Objects.Put(kuberoutes.Secrets, s)
}

func (f *fixture) grant(namespace, fromKind, fromNamespace, to string) {
	f.put(grants, namespace+"/grant", fmt.Sprintf(`spec:{from:[{group:'%s',kind:'%s',namespace:'%s'}],to:[{group:'',%s}]}`, group, fromKind, fromNamespace, to))
}

// translate translates, and writes the statuses as the API server would. It checks that the fixture's Translator agrees
// with a new one, and that a second translation has the same values and no statuses.
func (f *fixture) translate() {
	f.t.Helper()
	f.Now = f.Now.Add(time.Minute)
	f.out = sorted(f.translator.Translate(f.Input))
	if fresh := sorted(new(Translator).Translate(f.Input)); !reflect.DeepEqual(f.out, fresh) {
		f.t.Fatalf("the reused Translator differs from a new one:\n%+v\n%+v", f.out, fresh)
	}
	f.checkKeys()
	f.writeStatuses(f.out)
	if again := sorted(f.translator.Translate(f.Input)); len(again.Statuses) > 0 || !slices.Equal(again.Keys, f.out.Keys) {
		f.t.Fatalf("after the statuses were written: got %+v, want the keys %+v", again, f.out.Keys)
	}
}

func (f *fixture) writeStatuses(out kuberoutes.Output) {
	for _, s := range out.Statuses {
		o := s.Kind.New()
		reflect.ValueOf(o).Elem().Set(reflect.ValueOf(s.Object).Elem())
		statusOf(o).SetZero()
		data, _ := json.Marshal(s.Status)
		if err := json.Unmarshal(data, statusOf(o).Addr().Interface()); err != nil {
			f.t.Fatal(err)
		}
		f.Objects.Put(s.Kind, o)
	}
}

func sorted(out kuberoutes.Output) kuberoutes.Output {
	slices.SortFunc(out.Keys, func(a, b kuberoutes.Key) int { return cmp.Compare(a.Key, b.Key) })
	slices.SortFunc(out.Events, func(a, b kuberoutes.Event) int {
		return cmp.Compare(kuberoutes.RefOf(a.Kind, a.Object).String()+a.Message, kuberoutes.RefOf(b.Kind, b.Object).String()+b.Message)
	})
	slices.SortFunc(out.Statuses, func(a, b kuberoutes.Status) int {
		return cmp.Compare(kuberoutes.RefOf(a.Kind, a.Object).String(), kuberoutes.RefOf(b.Kind, b.Object).String())
	})
	return out
}

var keyReference = regexp.MustCompile(`"(?:(cluster)":"|(certs):)([^"]+)"`)

// checkKeys checks that keys are distinct, valid and marked, and that those they refer to exist.
func (f *fixture) checkKeys() {
	f.t.Helper()
	for i, k := range f.out.Keys {
		text := spec.Encode(k.Value)
		if _, err := spec.Decode(k.Key, text, spec.FormJSON); err != nil || i > 0 && f.out.Keys[i-1].Key == k.Key {
			f.t.Errorf("%s is repeated, or invalid: %v", k.Key, err)
		}
		if !strings.Contains(string(text), `"managedBy":"`+k.Owner.String()+`"`) {
			f.t.Errorf("%s lacks its owner %s", k.Key, k.Owner)
		}
		for _, m := range keyReference.FindAllStringSubmatch(string(text), -1) {
			if f.value(map[bool]string{true: clusterPrefix, false: certificatePrefix}[m[1] != ""]+m[3]) == nil {
				f.t.Errorf("%s refers to the missing %s", k.Key, m[0])
			}
		}
		if c, is := k.Value.(*spec.Certificate); is && (strings.Contains(c.Cert, "PRIVATE") || c.Key != "" && len(c.Listeners) == 0) {
			f.t.Errorf("%s has an unencrypted key, or is offered everywhere", k.Key)
		}
	}
}

func (f *fixture) value(key string) any {
	if at := slices.IndexFunc(f.out.Keys, func(k kuberoutes.Key) bool { return k.Key == key }); at >= 0 {
		return f.out.Keys[at].Value
	}
	return nil
}

func values[T any](f *fixture) (all []T) {
	for _, k := range f.out.Keys {
		if v, is := k.Value.(T); is {
			all = append(all, v)
		}
	}
	return all
}

// match returns the route for "METHOD HOST/PATH [NAME=VALUE]..." on a port of the Gateway a/g, or nil.
func (f *fixture) match(port int, request string) *spec.Route {
	edit := new(routing.Trie).Edit()
	for _, k := range f.out.Keys {
		if r, is := k.Value.(*spec.Route); is {
			edit.Insert(routing.NewRule(k.Key, r, r))
		}
	}
	words := strings.Fields(request)
	host, target, _ := strings.Cut(words[1], "/")
	path, query, _ := strings.Cut("/"+target, "?")
	r := &routing.Request{
		Method: words[0], Host: []byte(host), Path: []byte(path), Query: []byte("?" + query),
		Listener: spec.ListenerName(idOf(kuberoutes.Ref{Kind: "Gateway", Namespace: "a", Name: "g"}, fmt.Sprint(port))),
	}
	if len(f.Addresses) == 0 {
		r.Listener = map[int]spec.ListenerName{80: spec.ListenerHTTP, 443: spec.ListenerHTTPS}[port]
	}
	for _, header := range words[2:] {
		name, value, _ := strings.Cut(header, "=")
		r.Fields = append(r.Fields, exchange.Field{Name: []byte(name), Value: []byte(value)})
	}
	if rule := edit.Done().Match(r).Rule; rule != nil {
		return rule.Value.(*spec.Route)
	}
	return nil
}

// wantAnswers checks lines of "REQUEST -> ANSWER" on a port. An answer is a Service, a status, or closed.
func (f *fixture) wantAnswers(port int, lines ...string) {
	f.t.Helper()
	for _, line := range lines {
		request, want, _ := strings.Cut(line, " -> ")
		got := "closed"
		if r := f.match(port, request); r != nil && r.Respond != nil {
			got = fmt.Sprint(r.Respond.Status)
		} else if r != nil {
			got = strings.TrimPrefix(f.value(clusterPrefix+string(r.Cluster)).(*spec.Cluster).ManagedBy, "Service ")
		}
		if got != want {
			f.t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}

var conditionText = regexp.MustCompile(`"type":"(\w+)","status":"(\w+)","reason":"(\w+)"`)

// wantStatus checks that the status contains texts. A condition is written as Type=Status/Reason.
func (f *fixture) wantStatus(kind *kuberoutes.Kind, name string, parts ...string) {
	f.t.Helper()
	data, _ := json.Marshal(statusOf(f.get(kind, name)).Interface())
	status := conditionText.ReplaceAllString(string(data), "$1=$2/$3")
	for _, part := range parts {
		if !strings.Contains(status, part) {
			f.t.Errorf("the status of %s lacks %s: %s", name, part, status)
		}
	}
}
