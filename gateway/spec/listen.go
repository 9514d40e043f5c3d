package spec

import (
	"errors"
	"strings"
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
