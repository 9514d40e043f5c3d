// Package cloudflaretest is a stand-in for the part of Cloudflare's API that changes DNS records. The paths, fields and
// limits come from the API's reference, as the SDK cloudflare-go has it. The codes of errors are from users' reports.
package cloudflaretest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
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
	// Client sends all requests to the stand-in.
	Client *http.Client

	t   testing.TB
	mux *http.ServeMux

	mu      sync.Mutex // guards the fields below
	records []record
	lastID  int
	replace map[string]http.HandlerFunc // by pattern
	calls   []time.Time
	blocked time.Time // until then
	refused int
}

type record struct {
	ID      string `json:"id"`
	Type    string `json:"type"`
	Name    string `json:"name"`
	Content string `json:"content"`
	TTL     int    `json:"ttl"`
}

// Start returns a stand-in. It uses no network, so it also works in fake time. The test fails if it exceeds the API's limit.
func Start(t testing.TB) *Server {
	s := &Server{t: t, mux: http.NewServeMux()}
	for pattern, handler := range map[string]http.HandlerFunc{
		"GET " + zones: listZones, "GET " + records: s.list, "POST " + records: s.create, "DELETE " + records + "/{id}": s.delete,
	} {
		s.mux.HandleFunc(pattern, s.guard(handler))
	}
	s.Client = &http.Client{Transport: s}
	return s
}

// RoundTrip implements http.RoundTripper.
func (s *Server) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	if strings.Contains(r.Header.Get("Authorization"), "\n") {
		return nil, errors.New("invalid header field value") // as http.Transport does
	}
	w := httptest.NewRecorder()
	s.mux.ServeHTTP(w, r.Clone(r.Context()))
	return w.Result(), nil
}

// Block refuses all calls for a time, as after another program of the user has exceeded the limit.
func (s *Server) Block(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocked = time.Now().Add(d)
}

// Refused returns the number of calls that have arrived while the API was blocked.
func (s *Server) Refused() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.refused
}

// count enforces the limit of https://developers.cloudflare.com/fundamentals/api/reference/limits/.
func (s *Server) count() (allowed bool) {
	const most, period = 1200, 5 * time.Minute
	s.calls = slices.DeleteFunc(s.calls, func(at time.Time) bool { return time.Since(at) >= period })
	s.calls = append(s.calls, time.Now())
	if len(s.calls) > most && !time.Now().Before(s.blocked) {
		s.t.Errorf("more than %d calls to Cloudflare in %v", most, period)
		s.blocked = time.Now().Add(period)
	}
	return !time.Now().Before(s.blocked)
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
		case !s.count():
			s.refused++
			w.Header().Set("Retry-After", fmt.Sprint(math.Ceil(time.Until(s.blocked).Seconds())))
			Fail(w, http.StatusTooManyRequests, 971, "Please wait and consider throttling your request speed")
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
	list := []map[string]any{{"code": code, "message": message}}
	_ = json.NewEncoder(w).Encode(map[string]any{"success": false, "errors": list, "messages": []any{}, "result": nil})
}
