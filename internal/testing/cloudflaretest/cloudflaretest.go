// Package cloudflaretest is a stand-in for the part of Cloudflare's API that changes DNS records. The paths, fields and
// limits are those of the API's reference, as the SDK cloudflare-go has it. The codes of errors are from users' reports.
package cloudflaretest

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Token may read and change Zone.
const (
	Zone  = "example.com"
	Token = "token-of-the-tests"
)

const (
	zones   = "api.cloudflare.com/client/v4/zones"
	zoneID  = "023e105f4ecef8ad9ca31a8372d0c353"
	records = zones + "/" + zoneID + "/dns_records"
)

// Server is a running stand-in.
type Server struct {
	// Client connects to the stand-in, whatever the host of a request is.
	Client *http.Client

	mu      sync.Mutex // guards the fields below
	records []record
	lastID  int
	replace map[string]http.HandlerFunc // by pattern
}

type record struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Name    string `json:"name"`
	Content string `json:"content"`
	TTL     int    `json:"ttl"`
}

// Start starts a stand-in that is closed at the end of the test.
func Start(t testing.TB) *Server {
	s, mux := &Server{}, http.NewServeMux()
	for pattern, handler := range map[string]http.HandlerFunc{
		"GET " + zones: listZones, "GET " + records: s.list, "POST " + records: s.create, "DELETE " + records + "/{id}": s.delete,
	} {
		mux.HandleFunc(pattern, s.guard(handler))
	}
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	s.Client = &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		},
	}}
	return s
}

// Replace lets a handler answer the further requests with a method to the list of records.
func (s *Server) Replace(method string, handler http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replace = map[string]http.HandlerFunc{method + " " + records: handler}
}

// TXT returns the values of a name's TXT records, in the order of their creation.
func (s *Server) TXT(name string) (values []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.records {
		if r.Type == "TXT" && r.Name == strings.TrimSuffix(name, ".") {
			values = append(values, strings.Trim(r.Content, `"`))
		}
	}
	return values
}

func (s *Server) guard(handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case r.Header.Get("Authorization") != "Bearer "+Token:
			Fail(w, http.StatusForbidden, 9109, "Invalid access token")
		case s.replace[r.Pattern] != nil:
			s.replace[r.Pattern](w, r)
		default:
			handler(w, r)
		}
	}
}

func listZones(w http.ResponseWriter, r *http.Request) {
	found := []map[string]string{}
	if r.FormValue("name") == Zone {
		found = append(found, map[string]string{"id": zoneID, "name": Zone, "status": "active"})
	}
	succeed(w, found)
}

func (s *Server) list(w http.ResponseWriter, r *http.Request) {
	found := []record{}
	for _, have := range s.records {
		if have.Type == r.FormValue("type") && have.Name == r.FormValue("name") && strings.Contains(have.Content, r.FormValue("content.contains")) {
			found = append(found, have)
		}
	}
	succeed(w, found)
}

func (s *Server) create(w http.ResponseWriter, r *http.Request) {
	var added record
	err := json.NewDecoder(r.Body).Decode(&added)
	if err != nil || added.Type != "TXT" || !strings.HasPrefix(added.Content, `"`) || added.TTL != 1 && (added.TTL < 60 || added.TTL > 86400) {
		Fail(w, http.StatusBadRequest, 1004, "DNS Validation Error")
		return
	}
	// The reference asks for complete names, but libdns relies on the API completing them.
	added.Name = strings.TrimPrefix(strings.TrimSuffix(added.Name, "."+Zone)+"."+Zone, "@.")
	if slices.ContainsFunc(s.records, func(have record) bool { return have.Name == added.Name && have.Content == added.Content }) {
		Fail(w, http.StatusBadRequest, 81058, "An identical record already exists.")
		return
	}
	s.lastID++
	added.ID = fmt.Sprintf("%032x", s.lastID)
	s.records = append(s.records, added)
	succeed(w, added)
}

func (s *Server) delete(w http.ResponseWriter, r *http.Request) {
	s.records = slices.DeleteFunc(s.records, func(have record) bool { return have.ID == r.PathValue("id") })
	succeed(w, map[string]string{"id": r.PathValue("id")})
}

func succeed(w http.ResponseWriter, result any) {
	_ = json.NewEncoder(w).Encode(map[string]any{"success": true, "errors": []any{}, "messages": []any{}, "result": result})
}

// Fail responds with an error in the form of the API.
func Fail(w http.ResponseWriter, status, code int, message string) {
	w.WriteHeader(status)
	errors := []map[string]any{{"code": code, "message": message}}
	_ = json.NewEncoder(w).Encode(map[string]any{"success": false, "errors": errors, "messages": []any{}, "result": nil})
}
