package agenttest_test

import (
	"bufio"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// The marks that TestHiddenValuesStayHidden plants. Each value of a class matches its expression.
var (
	secretMark   = regexp.MustCompile(`planted-secret|PRIVATE KEY`)
	hashMark     = regexp.MustCompile(`W6ph5Mm5Pz8Ggi|(feed){16}|"created":[^{}]*[hH]ash":"[0-9a-f]{64}`)
	variableMark = regexp.MustCompile(`planted-variable`)
	ownerMark    = regexp.MustCompile(`(?i)nemesis`)
)

var plantedHash = strings.Repeat("feed", 16)

// plantedFile has a variable in each kind of value. Its ids have no variables, because ids are never hidden.
const plantedFile = `
config:
  events: {webhooks: {nemesis-hook: {url: "%s/${PLANTED}", secret: "secret:nemesis-file"}}}
  identity: {description: "${PLANTED}"}
secrets: {nemesis-file: planted-secret-of-a-file-with-32-bytes}
policies: {nemesis-quota: {by: caller, quota: {limit: 1000000}, description: "${PLANTED}"}}
consumers: {nemesis-file: {password: "%s", description: "${PLANTED}"}}
tenants: {nemesis-file: {hosts: ["${PLANTED}.tenant.test"]}}
clusters:
  nemesis-file: {destinations: {a: "unix:///${PLANTED}/a.sock"}, health: {active: {path: "/${PLANTED}", interval: 1s}}}
  nemesis-unused: {destinations: {a: "unix:///${PLANTED}/b.sock"}}
routes:
  nemesis-file: {path: /file, cluster: nemesis-file, transforms: {request: {set: {X-A: "${PLANTED}"}}}}
  nemesis-path: {path: "/${PLANTED}", hosts: ["${PLANTED}.test"], respond: {body: "${PLANTED}"}}
  nemesis-users: {path: /users, respond: {}, credentials: {basic: true, users: "nemesis:%[2]s"}}
  nemesis-judged: {path: /judged, respond: {}, limits: {rate: nemesis-quota}, forwardAuth: {url: "%[1]s/${PLANTED}", principalHeader: Remote-User}}
  own-file: {path: /own-file, hosts: [own.test], backends: ["unix:///${PLANTED}/c.sock"]}
`

// plantedKeys returns keys of every kind, in an order in which they can be written. The tokens with prefixes own those
// whose ids begin with own-.
func plantedKeys(t *testing.T) [][2]string {
	pair := certstest.NewAuthority(t, "nemesis").Issue(t, "nemesis.test")
	certificate, _ := json.Marshal(map[string]string{"cert": string(pair.CertPEM()), "key": string(pair.KeyPEM())})
	const unreachable = `{"destinations":{"a":"unix:///%s/a.sock"}}`
	return [][2]string{
		{"app/nemesis", `"nemesis"`},
		{"gateway/secrets/nemesis", `"planted-secret"`},
		{"gateway/certs/nemesis", string(certificate)},
		{"gateway/policies/nemesis", `{"limit":1000000,"window":"1m"}`},
		{"gateway/listeners/nemesis", `{"address":"http://127.0.0.1:1"}`},
		{"gateway/clusters/nemesis", fmt.Sprintf(unreachable, "nemesis")},
		{"gateway/clusters/own-web", fmt.Sprintf(unreachable, "own")},
		{"gateway/clusters/nemesis-stopped", fmt.Sprintf(unreachable, "nemesis")},
		{"gateway/routes/nemesis", `{"path":"/other","cluster":"nemesis","limits":{"rate":"nemesis"},"transforms":{"request":{"set":{"X-A":"secret:nemesis"}}}}`},
		{"gateway/routes/nemesis-below", `{"hosts":["own.test"],"path":"/own/{**rest}","order":5,"respond":{}}`},
		{"gateway/routes/nemesis-near", `{"hosts":["own.test"],"path":"/missin","credentials":{"basic":true,"users":"nemesis:` + hashOfPassword + `"},"respond":{}}`},
		{"gateway/routes/own-web", `{"hosts":["own.test"],"path":"/own","cluster":"own-web"}`},
		{"gateway/requirements/nemesis", `{"clusters":["nemesis"],"authenticatedBy":["consumer:nemesis"],"mode":"observe"}`},
		{"gateway/consumers/nemesis", `{"routes":["*"],"password":"` + hashOfPassword + `","keys":["` + plantedHash + `"]}`},
		{"gateway/tenants/nemesis", `{"hosts":["nemesis.tenant.test"]}`},
		{"gateway/maintenance/nemesis-stopped", `{"enabled":true,"reason":"nemesis"}`},
		{"gateway/config/announce", `{"default":"allow","grants":[{"token":"` + plantedHash + `","routes":["nemesis-*"]}],"description":"nemesis"}`},
	}
}

// samples are the values that the test tries for parameters, by their names. Others get the values that the description lists.
var samples = map[string][]string{
	"cluster":  {"own-web", "own-file", "nemesis", "nemesis-file", "nemesi"},
	"route":    {"own-web", "nemesis", "nemesis-file"},
	"name":     {"nemesis", "nemesis-file"},
	"host":     {"nemesis.test"},
	"prefix":   {"gateway/", "gateway/routes/", "gateway/unconfirmed/", "cluster/"},
	"url":      {"http://own.test/own", "http://own.test/own-file", "http://own.test/missing", "/other", "/file", "/users", "/judged"},
	"listener": {"unknown"},
	"routes":   {"100"},
	"from":     {"1"},
	"to":       {"1"},
	"since":    {"1"},
}

// A secret is shown to nobody, a variable only to administrators, a hash only to those who may write it, and what belongs
// to another owner to no token with prefixes. The requests are generated from the API's description.
func TestHiddenValuesStayHidden(t *testing.T) {
	testutil.Slow(t)
	s := plant(t)
	const prefixes = `"prefixes":["gateway/routes/own-*","gateway/clusters/own-*"]`
	all := []*regexp.Regexp{secretMark, variableMark, hashMark, ownerMark}
	clients := []*markSeeker{
		s.client(`"name":"team-reader","role":"read","hosts":["own.test"],`+prefixes, all...),
		s.client(`"name":"team","role":"write","hosts":["own.test"],`+prefixes, all...),
		s.client(`"name":"limited","role":"write",`+prefixes, all...),
		s.client(`"name":"announcer","role":"announce"`, all...),
		s.client(`"name":"reader","role":"read"`, secretMark, variableMark, hashMark),
		s.client(`"name":"writer","role":"write"`, secretMark, variableMark),
		s.client(`"name":"admin","role":"admin"`, secretMark),
	}
	reads, changes := s.requests()
	var reading sync.WaitGroup
	for _, c := range clients {
		reading.Go(func() { c.sendAll(reads) })
	}
	reading.Wait()
	admin := clients[len(clients)-1]
	for _, mark := range []*regexp.Regexp{variableMark, hashMark, ownerMark} {
		if !mark.MatchString(admin.seen.String()) {
			t.Errorf("not even an administrator sees %s", mark)
		}
	}
	for _, c := range clients { // in this order, because the later ones can remove the marks
		c.sendAll(changes)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.delivered) == 0 {
		t.Error("the webhook has received nothing")
	}
	for _, message := range s.delivered {
		for _, mark := range []*regexp.Regexp{secretMark, variableMark, hashMark} {
			if mark.MatchString(message) {
				t.Errorf("a webhook receives %s: %s", mark, message)
			}
		}
	}
}

// plantedSite is a node with marked values.
type plantedSite struct {
	t    *testing.T
	node *agenttest.Node
	keys []string

	mu        sync.Mutex // guards delivered
	delivered []string   // the messages for the webhook
}

func plant(t *testing.T) *plantedSite {
	t.Setenv("PLANTED", "planted-variable")
	s := &plantedSite{t: t}
	// This is both the webhook and the authentication service.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Remote-User", "nemesis")
		if body, _ := io.ReadAll(r.Body); len(body) > 0 {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.delivered = append(s.delivered, string(body))
		}
	}))
	t.Cleanup(server.Close)
	config := agenttest.Config(t, 1)
	config.Static = []spec.Input{{Name: "planted.yaml", Data: fmt.Appendf(nil, plantedFile, server.URL, hashOfPassword)}}
	s.node = agenttest.Run(t, config)

	s.announce()
	for _, planted := range plantedKeys(t) {
		s.node.Set(planted[0], planted[1], "local")
		s.keys = append(s.keys, planted[0])
	}
	s.node.MustCall(http.MethodPatch, "/v1/kv/gateway/routes/nemesis-near?confirmWithin=1h&message=nemesis", `{"order":1}`, nil)
	s.keys = append(s.keys, "gateway/instances/nemesis-service/nemesis", "gateway/consumers/nemesis-file", "cluster/access/admin")
	s.checkKinds()

	s.sendTraffic()
	s.node.MustCall(http.MethodPost, "/v1/events/test", `{"webhook":"nemesis-hook"}`, nil)
	if !testutil.Short() { // this takes seconds
		s.node.Await("the event of the failing destination", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return strings.Contains(strings.Join(s.delivered, ""), "destination.failed")
		})
	}
	return s
}

// announce keeps an instance announced until the test ends.
func (s *plantedSite) announce() {
	instance := `{"routeId":"nemesis-service","instanceId":"nemesis","address":"http://127.0.0.1:1","path":"/service"}`
	response, err := agenttest.Client.Post("http://"+s.node.Addresses()["admin"]+"/v1/announce", "application/json", strings.NewReader(instance))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { response.Body.Close() })
	if line, err := bufio.NewReader(response.Body).ReadString('\n'); err != nil || response.StatusCode != http.StatusOK {
		s.t.Fatalf("announce: %s %v", line, err)
	}
}

// checkKinds fails unless each kind of key has a mark. The error for the key gateway lists the kinds.
func (s *plantedSite) checkKinds() {
	_, err := spec.CanonicalKey("gateway")
	_, kinds, _ := strings.Cut(err.Error(), "keys: ")
	for kind := range strings.SplitSeq(kinds, ", ") {
		if !slices.ContainsFunc(s.keys, func(key string) bool { return strings.HasPrefix(key, "gateway/"+kind+"/") }) {
			s.t.Errorf("plantedKeys has no key of the kind %q", kind)
		}
	}
}

func (s *plantedSite) sendTraffic() {
	for _, path := range []string{"/own", "/own-file", "/other", "/file", "/judged", "/service", "/nemesis"} {
		request, _ := http.NewRequest(http.MethodGet, "http://"+s.node.Addresses()["http"]+path, nil)
		request.Host = "own.test"
		if response, err := http.DefaultClient.Do(request); err == nil {
			response.Body.Close()
		}
	}
}

// apiRequest is a generated request.
type apiRequest struct {
	method, path string
	query        url.Values
	body         string
}

// describedOperation is what the test reads of an operation in openapi.json.
type describedOperation struct {
	Parameters []struct {
		Name, In string
		Required bool
		Schema   struct{ Enum []string }
	}
	RequestBody *struct{}
}

// requests returns the requests for all operations that the node describes.
func (s *plantedSite) requests() (reads, changes []apiRequest) {
	var description struct {
		Paths map[string]map[string]describedOperation
	}
	s.node.MustCall(http.MethodGet, "/v1/openapi.json", nil, &description)
	for _, path := range slices.Sorted(maps.Keys(description.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(description.Paths[path])) {
			generated := s.requestsOf(strings.ToUpper(method), path, description.Paths[path][method])
			if method == "get" {
				reads = append(reads, generated...)
			} else {
				changes = append(changes, generated...)
			}
		}
	}
	return reads, changes
}

// requestsOf combines the values of the required parameters. It adds each value of an optional one to these requests, and
// then the last listed values of all together. Writes are dry runs if possible, so that the marks stay.
func (s *plantedSite) requestsOf(method, path string, op describedOperation) []apiRequest {
	required := []apiRequest{{method: method, path: path, query: url.Values{}}}
	if op.RequestBody != nil {
		required[0].body = "{}"
	}
	optional, together := []url.Values{{}}, url.Values{}
	for _, p := range op.Parameters {
		values := slices.Concat(samples[p.Name], p.Schema.Enum)
		if p.Name == "key" {
			values = s.keys
		}
		switch {
		case p.In == "header":
		case p.Name == "dryRun":
			required = withEach(required, p.Name, []string{"1"})
		case p.Required && len(values) == 0:
			required = withEach(required, p.Name, []string{"unknown"})
		case p.Required:
			required = withEach(required, p.Name, values)
		default:
			if slices.Contains(values, "1") { // a switch
				values = []string{"1"}
			}
			for _, value := range values {
				optional = append(optional, url.Values{p.Name: {value}})
			}
			if len(p.Schema.Enum) > 0 {
				together.Set(p.Name, values[len(values)-1])
			}
		}
	}
	if len(together) > 1 {
		optional = append(optional, together)
	}
	var all []apiRequest
	for _, r := range required {
		for _, more := range optional {
			variant := r
			variant.query = maps.Clone(r.query)
			maps.Copy(variant.query, more)
			all = append(all, variant)
		}
	}
	return all
}

// withEach returns each request with each value of a parameter, which is in the path or else in the query.
func withEach(requests []apiRequest, name string, values []string) (combined []apiRequest) {
	for _, r := range requests {
		for _, value := range values {
			next := r
			next.path = strings.Replace(r.path, "{"+name+"}", value, 1)
			next.query = maps.Clone(r.query)
			if next.path == r.path {
				next.query.Set(name, value)
			}
			combined = append(combined, next)
		}
	}
	return combined
}

// markSeeker is the holder of a token that must not see some marks.
type markSeeker struct {
	site        *plantedSite
	name, token string
	hidden      []*regexp.Regexp
	seen        strings.Builder
}

func (s *plantedSite) client(fields string, hidden ...*regexp.Regexp) *markSeeker {
	var made struct{ Name, Token string }
	s.node.MustCall(http.MethodPost, "/v1/access", "{"+fields+"}", &made)
	return &markSeeker{site: s, name: made.Name, token: made.Token, hidden: hidden}
}

func (c *markSeeker) sendAll(requests []apiRequest) {
	for _, r := range requests {
		target := r.path + "?" + r.query.Encode()
		text, err := c.send(r.method, target, r.body)
		if err != nil {
			c.site.t.Errorf("%s: %s %s: %v", c.name, r.method, target, err)
		}
		c.seen.WriteString(text)
		for _, sent := range regexp.MustCompile(`nemesis[\w-]*`).FindAllString(target, -1) { // an error may repeat the request
			text = regexp.MustCompile(sent+`([^\w-])`).ReplaceAllString(text, "$1")
		}
		if r.path == "/metrics" { // its labels identify series, and the threat model says that they show variables
			text = regexp.MustCompile(`destination="[^"]*"`).ReplaceAllString(text, "")
		}
		for _, mark := range c.hidden {
			if at := mark.FindStringIndex(text); at != nil {
				c.site.t.Errorf("%s: %s %s shows %s", c.name, r.method, target, text[max(0, at[0]-150):min(len(text), at[1]+100)])
			}
		}
	}
}

// send returns the body of the response. Only an error may repeat another owner's name from the request.
func (c *markSeeker) send(method, target, body string) (string, error) {
	ctx, cancel := context.WithTimeout(c.site.t.Context(), agenttest.WaitTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.site.node.Addresses()["admin"]+target, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := agenttest.Client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := c.read(response)
	if response.StatusCode < 300 && slices.Contains(c.hidden, ownerMark) && ownerMark.MatchString(text) {
		err = fmt.Errorf("succeeds, and shows another owner's name in %.300q", text)
	}
	return text, err
}

func (c *markSeeker) read(response *http.Response) (string, error) {
	buffered := bufio.NewReader(response.Body)
	if response.Header.Get("Content-Type") == "text/event-stream" {
		return c.readEvents(buffered)
	}
	var body io.Reader = buffered
	if start, _ := buffered.Peek(2); string(start) == "\x1f\x8b" {
		unpacked, err := gzip.NewReader(buffered)
		if err != nil {
			return "", err
		}
		body = unpacked
	}
	text, err := io.ReadAll(body)
	return string(text), err
}

// readEvents reads a watch until it has caught up, and any other stream until the event after some traffic.
func (c *markSeeker) readEvents(body *bufio.Reader) (string, error) {
	var text strings.Builder
	for others := 0; others < 3; {
		line, err := body.ReadString('\n')
		text.WriteString(line)
		switch name, isEvent := strings.CutPrefix(strings.TrimSpace(line), "event: "); {
		case err != nil, name == "sync", name == "reset":
			return text.String(), err
		case isEvent && !slices.Contains([]string{"state", "put", "delete"}, name):
			others++
			c.site.sendTraffic()
		case others == 2 && line == "\n":
			others++
		}
	}
	return text.String(), nil
}
