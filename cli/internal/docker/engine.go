package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/base/userinput"
)

const (
	// DefaultHost is the address of the Engine's API if DOCKER_HOST is not set.
	DefaultHost = "unix:///var/run/docker.sock"
	// newestAPI and oldestAPI are the newest and the oldest minor version of API version 1 that this package supports.
	newestAPI, oldestAPI = 51, 24
	// answerTime is the time limit of a request, except for the stream of events.
	answerTime = 10 * time.Second
)

var errNoContainer = errors.New("no such container")

// engine is a read-only client of the Docker Engine's API.
type engine struct {
	host    string // as in DOCKER_HOST
	base    string // beginning of all URLs
	version string // path segment of the negotiated version, for example /v1.51
	http    *http.Client
}

func newEngine(host string) (*engine, error) {
	host = cmp.Or(host, DefaultHost)
	u, err := url.Parse(host)
	if err != nil {
		return nil, fmt.Errorf("DOCKER_HOST %q: not like %s", host, DefaultHost)
	}
	network, address := "tcp", u.Host
	switch {
	case u.Scheme == "unix" && u.Host == "" && u.Path != "":
		network, address = "unix", u.Path
	case (u.Scheme == "tcp" || u.Scheme == "http") && u.Port() != "" && strings.Trim(u.Path, "/") == "":
	default:
		return nil, fmt.Errorf("DOCKER_HOST %q: not like %s or tcp://127.0.0.1:2375; other schemes are not supported", host, DefaultHost)
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	e := &engine{host: host, base: "http://docker", http: &http.Client{
		Transport:     &http.Transport{DialContext: dial, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	if network == "tcp" {
		e.base = "http://" + address
	}
	return e, nil
}

// negotiate chooses the newest version of the API that both sides support. If the Engine only supports versions newer
// than newestAPI, negotiate chooses the oldest of them.
func (e *engine) negotiate(ctx context.Context) error {
	var v struct{ ApiVersion, MinAPIVersion string }
	e.version = ""
	if err := e.fetch(ctx, "/version", &v); err != nil {
		return err
	}
	newest, ok := minor(v.ApiVersion)
	if !ok || newest < oldestAPI {
		return fmt.Errorf("docker at %s: its API has the version %q; 1.%d or newer is needed", e.host, v.ApiVersion, oldestAPI)
	}
	oldest, _ := minor(v.MinAPIVersion) // an Engine without this field supports all older versions
	e.version = "/v1." + strconv.Itoa(max(min(newest, newestAPI), oldest))
	return nil
}

func minor(version string) (int, bool) {
	text, ok := strings.CutPrefix(version, "1.")
	n, err := strconv.Atoi(text)
	return n, ok && err == nil
}

// summary is an element of the list of containers.
type summary struct {
	ID     string `json:"Id"`
	Labels map[string]string
}

func (e *engine) list(ctx context.Context) (all []summary, err error) {
	return all, e.fetch(ctx, "/containers/json", &all)
}

// container has the fields of a container that announcements need.
type container struct {
	ID    string `json:"Id"`
	Name  string // with a leading slash
	State struct {
		Status    string // created, running, paused, restarting, removing, exited or dead
		StartedAt string
		ExitCode  *int                     // of the last run
		Health    *struct{ Status string } // nil: no health check
	}
	Config struct {
		Labels       map[string]string
		ExposedPorts map[string]struct{} // for example 8080/tcp
		StopSignal   string              // a name or a number; empty: SIGTERM
	}
	HostConfig      struct{ NetworkMode string }
	NetworkSettings struct {
		Ports    map[string][]binding // by port of the container, for example 8080/tcp; no bindings: not published
		Networks map[string]struct{ IPAddress, GlobalIPv6Address string }
	}
	owner *container // the running container whose network it uses, or nil
}

// sharesNetwork returns the id or name of the container whose network c uses.
func (c *container) sharesNetwork() (owner string, shares bool) {
	return strings.CutPrefix(c.HostConfig.NetworkMode, "container:")
}

// maxOwners limits a chain of containers in which each uses the network of the next.
const maxOwners = 8

// findOwner sets c.owner.
func (e *engine) findOwner(ctx context.Context, c *container) (err error) {
	owner := c
	for range maxOwners {
		id, shares := owner.sharesNetwork()
		if !shares {
			if owner != c && owner.State.Status == "running" {
				c.owner = owner
			}
			break
		}
		if owner, err = e.inspect(ctx, id); errors.Is(err, errNoContainer) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// binding is an address of the host at which a port of a container is published.
type binding struct{ HostIP, HostPort string }

// inspect returns errNoContainer if the container was removed.
func (e *engine) inspect(ctx context.Context, id string) (*container, error) {
	c := new(container)
	return c, e.fetch(ctx, "/containers/"+url.PathEscape(id)+"/json", c)
}

type event struct {
	Type   string // container or network
	Action string
	Actor  struct {
		ID         string
		Attributes map[string]string
	}
	TimeNano int64
}

// precedes reports whether the event is about an earlier run of a container.
func (e event) precedes(c *container) bool {
	started, err := time.Parse(time.RFC3339Nano, c.State.StartedAt)
	return err == nil && e.TimeNano != 0 && e.TimeNano < started.UnixNano()
}

// container returns the id of the container that the event is about.
func (e event) container() string {
	if e.Type == "network" {
		return e.Actor.Attributes["container"]
	}
	return e.Actor.ID
}

// watched is the filter for the events that can change an announcement. Without it, health checks would cause many
// other events.
const watched = `{"type":["container","network"],` +
	`"event":["start","die","kill","pause","unpause","rename","destroy","health_status","connect","disconnect"]}`

// maxResponse is the limit of a response or an event, in bytes. A container takes a few kilobytes.
const maxResponse = 64 << 20

// events returns the stream of events. The caller closes it.
func (e *engine) events(ctx context.Context) (io.ReadCloser, error) {
	return e.get(ctx, "/events", url.Values{"filters": {watched}})
}

func (e *engine) fetch(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	body, err := e.get(ctx, path, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	if err := json.NewDecoder(userinput.Reader(body, maxResponse)).Decode(into); err != nil {
		return fmt.Errorf("docker at %s: GET %s: %w", e.host, path, err)
	}
	return nil
}

func (e *engine) get(ctx context.Context, path string, query url.Values) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.base+e.version+path+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	response, err := e.http.Do(request)
	if err != nil {
		if denied := errors.Is(err, os.ErrPermission); denied {
			return nil, fmt.Errorf("docker at %s: %w: only root and members of the group docker can use it", e.host, os.ErrPermission)
		}
		return nil, fmt.Errorf("docker at %s: %w", e.host, errors.Unwrap(err)) // Unwrap removes the URL from the message
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound && strings.HasPrefix(path, "/containers/") {
		return nil, errNoContainer
	}
	var problem struct{ Message string }
	_ = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&problem) // if the response comes from a proxy, its body may not be JSON
	return nil, fmt.Errorf("docker at %s: GET %s: %s", e.host, path, strings.TrimSpace(response.Status+" "+problem.Message))
}
