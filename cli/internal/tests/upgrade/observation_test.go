//go:build unix

package upgrade

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"grapevine/internal/testing/testutil"
)

// observation is what happened in one step, by aspect. The aspects of a request are:
//
//	status, error, body, header NAME   the response; error is the type of a problem
//	servers                            the servers that were called, in order
//	answer to                          the request for which the backend made the response
//	backend request, backend body, backend header NAME, and the same for auth
type observation map[string]string

// differingAspects returns the aspects that differ, sorted.
func differingAspects(a, b observation) []string {
	both := maps.Clone(a)
	maps.Copy(both, b)
	return slices.DeleteFunc(sortedNames(both), func(aspect string) bool { return a[aspect] == b[aspect] })
}

// observe sends a request on a connection of its own.
func (s *scenario) observe(r request) observation {
	o := observation{}
	response, body, err := s.send(r)
	if err != nil {
		o["status"] = "no response"
	} else {
		o.addResponse(response, body)
	}
	for _, c := range s.takeCalls() {
		o.addCall(c)
	}
	return o
}

func (s *scenario) send(r request) (*http.Response, []byte, error) {
	conn, err := net.Dial("tcp", s.listeners[r.listener])
	if err != nil {
		return nil, nil, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		return nil, nil, err
	}
	if r.listener == "https" {
		// The subject is the response, so any certificate will do. The default curves take much longer.
		config := &tls.Config{ServerName: r.header("Host"), InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
		if r.certificate {
			config.Certificates = []tls.Certificate{s.identity.TLS()}
		}
		conn = tls.Client(conn, config)
	}
	if _, err := io.WriteString(conn, r.message()); err != nil {
		return nil, nil, err
	}
	reader := bufio.NewReader(conn)
	response, err := http.ReadResponse(reader, &http.Request{Method: r.method})
	if err != nil {
		return nil, nil, err
	}
	body, err := io.ReadAll(response.Body)
	// The gateway updates its cache and its limits after the response, but before it closes the connection.
	_, _ = io.Copy(io.Discard, reader)
	return response, body, err
}

func (o observation) addResponse(response *http.Response, body []byte) {
	o["status"] = fmt.Sprint(response.StatusCode)
	o["answer to"] = response.Header.Get(numberHeader)
	// These say nothing that the body and the aspects above don't, or depend on time.
	for _, name := range []string{numberHeader, "Content-Length", "Date", "Age"} {
		response.Header.Del(name)
	}
	o.addHeaders("header ", response.Header)

	var problem struct{ Type string }
	isProblem := json.Unmarshal(body, &problem) == nil && problem.Type != ""
	switch {
	case isProblem: // its text is for people, and may change
		o["error"] = strings.TrimPrefix(problem.Type, "urn:grapevine:")
	case response.Header.Get("Content-Encoding") == "":
		o["body"] = withoutChance(string(body))
	}
}

func (o observation) addCall(c call) {
	role := "backend"
	if c.server == "auth" {
		role = "auth"
	}
	o["servers"] = strings.TrimSpace(o["servers"] + " " + c.server)
	o[role+" request"] = fmt.Sprint(c.request.Method, " ", c.request.RequestURI, " ", c.request.Proto)
	o[role+" body"] = c.body
	o[role+" header Host"] = c.request.Host
	o.addHeaders(role+" header ", c.request.Header)
}

func (o observation) addHeaders(prefix string, headers http.Header) {
	for name, lines := range headers {
		text := withoutChance(fmt.Sprintf("%q", lines))
		switch {
		case name == "Retry-After":
			text = "some seconds"
		case name == "Cache-Status" && fromCache.MatchString(text):
			text = "hit"
		}
		o[prefix+name] = text
	}
}

// After a response without a body, the cache may still be reading that of the backend. The next request then joins
// that fetch instead of being a hit.
var fromCache = regexp.MustCompile(`; (hit|collapsed)\b`)

var (
	randomID      = regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|\b[0-9a-f]{32}(-[0-9a-f]{16})?\b`)
	date          = regexp.MustCompile(`\w{3}, \d\d \w{3} \d{4} [\d:]{8} GMT|\d{4}-\d\d-\d\dT[\d:.]+Z`)
	remainingTime = regexp.MustCompile(`\b(t|ttl)=-?\d+`)
	affinity      = regexp.MustCompile(`"(route|INGRESSCOOKIE)=[\w-]+`)
	token         = regexp.MustCompile(`eyJ[\w-]+\.[\w-]+\.[\w-]+`)
)

// withoutChance replaces the parts of a text that are random or depend on time.
func withoutChance(text string) string {
	text = token.ReplaceAllStringFunc(text, lastingClaims)
	text = randomID.ReplaceAllString(text, "ID")
	text = affinity.ReplaceAllString(text, `"$1=DESTINATION`)
	text = date.ReplaceAllString(text, "DATE")
	return remainingTime.ReplaceAllString(text, "$1=SECONDS")
}

// lastingClaims returns the claims of a token that are the same each time it is issued.
func lastingClaims(token string) string {
	payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
	var claims object
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return token
	}
	for _, name := range []string{"iat", "nbf", "exp", "jti"} {
		delete(claims, name)
	}
	return "TOKEN" + compact(claims)
}
