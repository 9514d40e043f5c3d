package spec

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// ListenAddress is an address to listen on: host:port, or :port for all interfaces. With port 0 the system
// chooses one. It can also be written as a URL, such as http://*:8080.
type ListenAddress string

// UnmarshalText parses an address to listen on.
func (l *ListenAddress) UnmarshalText(text []byte) error {
	s := string(text)
	if scheme, rest, ok := strings.Cut(s, "://"); ok {
		if scheme != "http" && scheme != "https" {
			return errors.New("is neither host:port nor an http or https URL")
		}
		s = strings.TrimSuffix(rest, "/")
	}
	colon := strings.LastIndexByte(s, ':')
	if colon < 0 || colon < strings.LastIndexByte(s, ']') {
		return errors.New("has no port: write :8080 or 127.0.0.1:8080")
	}
	port, err := parsePort(s[colon+1:], 0)
	if err != nil {
		return err
	}
	host := s[:colon]
	if host == "*" || host == "+" {
		host = ""
	}
	if host != "" {
		if host, err = parseHost(strings.ToLower(host)); err != nil {
			return err
		}
	}
	*l = ListenAddress(host + ":" + port)
	return nil
}

func (ListenAddress) pattern() string { return `:[0-9]+/?$` }

// check refuses URLs whose scheme doesn't fit the listener. Otherwise https://*:8443 for a listener without TLS
// would be served unencrypted.
func (l *Listeners) check(c *checks) {
	for _, name := range []string{"http", "admin", "gossip", "metrics"} {
		if strings.HasPrefix(findIn(c.n, name).Text, "https://") {
			c.fault(name, "is served without TLS: write http://, or use listeners.https for the proxy")
		}
	}
	if strings.HasPrefix(findIn(c.n, "https").Text, "http://") {
		c.fault("https", "is served with TLS: use listeners.http for an http URL")
	}
}

// listeners decodes the section listeners. Its entries are the fields of Listeners, and values of gateway/listeners/.
// An entry for http or https can be both.
func (r *fileReader) listeners(t *syntax.Tree) {
	fields, named := &syntax.Tree{Kind: syntax.Dict, At: t.At}, &syntax.Tree{Kind: syntax.Dict, At: t.At}
	for _, e := range t.Entries {
		_, isField := plans[reflect.TypeFor[Listeners]()].byName[fold(e.Name)]
		switch hasSettings := e.Value.Kind == syntax.Dict; {
		case hasSettings && ListenerName(fold(e.Name)).IsDefault():
			settings := *e.Value
			settings.Entries = slices.Clone(settings.Entries)
			if i := slices.IndexFunc(settings.Entries, func(e syntax.Entry) bool { return fold(e.Name) == "address" }); i >= 0 {
				address := e
				address.Value = settings.Entries[i].Value
				fields.Entries, settings.Entries = append(fields.Entries, address), slices.Delete(settings.Entries, i, i+1)
			}
			e.Value = &settings
			named.Entries = append(named.Entries, e)
		case isField || !hasSettings && !strings.Contains(e.Value.Text, "://") && !strings.Contains(e.Value.Text, "${") &&
			(e.Value.Kind == syntax.Null || DidYouMean(e.Name, plans[reflect.TypeFor[Listeners]()].names()) != ""):
			fields.Entries = append(fields.Entries, e) // a field, or a misspelled one
		default:
			named.Entries = append(named.Entries, e)
		}
	}
	r.position("listeners", fields)
	r.value("listeners", fields, reflect.ValueOf(&r.file.Listeners).Elem())
	r.keys("listeners", named)
}

// ListenersSection returns the section listeners as it is written in a file, for Encode.
func (f *File) ListenersSection() any {
	if len(f.NamedListeners) == 0 {
		return f.Listeners
	}
	section := objectOf(f.Listeners)
	for name, l := range f.NamedListeners {
		fields := objectOf(l)
		if address, has := section[name]; has {
			fields["address"] = address
		}
		section[name] = fields
	}
	return section
}

func objectOf(value any) (fields map[string]any) {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(Encode(value), &raw); err != nil {
		panic("spec: " + err.Error()) // Encode writes an object for a struct
	}
	fields = map[string]any{}
	for name, text := range raw {
		fields[name] = text
	}
	return fields
}
