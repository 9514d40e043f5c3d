// Package dockertest provides a fake Docker Engine for tests. It implements the part of the Engine's API that reads
// containers and events, as documented for version 1.51.
package dockertest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// Container is a container as docker run would create it.
type Container struct {
	ID, Name string
	Labels   map[string]string
	Exposed  []string            // ports, for example 8080/tcp
	Ports    map[string][]string // addresses of the host, by published port, for example 8080/tcp
	Networks map[string]string   // the container's address in each network, by the network's name; "": the lowest free one at each start
	Mode     string              // the network mode; empty: bridge
	Health   string              // the result of the health check: starting, healthy or unhealthy; empty: the container has none
	Signal   string              // the signal that stops it; empty: SIGTERM
	Broken   bool                // inspecting it fails

	assigned map[string]string // the addresses that the Engine has chosen, by network
	status   string
	started  time.Time
}

// Engine serves the API on a unix socket. Its methods are safe for concurrent use.
type Engine struct {
	socket string

	// mu guards the fields below.
	mu         sync.Mutex
	oldest     int // minor versions of the API
	newest     int
	ticks      int64
	server     *http.Server
	containers map[string]*Container
	streams    map[chan map[string]any]bool
}

// Start starts an Engine, which stops at the end of the test.
func Start(t testing.TB) *Engine {
	t.Helper()
	dir, err := os.MkdirTemp("", "docker") // the path of a unix socket is limited to 107 bytes, and a path in t.TempDir can be longer
	if err != nil {
		t.Fatal(err)
	}
	e := &Engine{
		socket: filepath.Join(dir, "docker.sock"), oldest: 24, newest: 51,
		containers: map[string]*Container{}, streams: map[chan map[string]any]bool{},
	}
	e.Up(t)
	t.Cleanup(func() {
		e.Down()
		os.RemoveAll(dir)
	})
	return e
}

// Host returns the value of DOCKER_HOST for this Engine.
func (e *Engine) Host() string { return "unix://" + e.socket }

// Supports sets the oldest and the newest supported minor version of API version 1.
func (e *Engine) Supports(oldest, newest int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.oldest, e.newest = oldest, newest
}

// Up starts the Engine again after Down.
func (e *Engine) Up(t testing.TB) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", e.socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: e}
	e.mu.Lock()
	e.server = server
	e.mu.Unlock()
	go server.Serve(l)
}

// Down stops the Engine and closes all connections. Its containers keep their state.
func (e *Engine) Down() {
	e.mu.Lock()
	server := e.server
	e.mu.Unlock()
	server.Close()
}

// Run creates a container and starts it.
func (e *Engine) Run(c Container) {
	e.mu.Lock()
	e.containers[c.ID] = &c
	e.mu.Unlock()
	e.Restart(c.ID)
}

// Restart starts a stopped container.
func (e *Engine) Restart(id string) {
	e.change(id, "start", nil, func(c *Container) {
		c.status, c.started = "running", e.tick()
		c.assigned = map[string]string{}
		for network, address := range c.Networks {
			if address == "" {
				c.assigned[network] = e.freeAddress(network)
			}
		}
	})
}

// freeAddress returns the lowest address that no running container has, so the next container gets a stopped one's. The caller holds mu.
func (e *Engine) freeAddress(network string) string {
	taken := map[string]bool{}
	for _, c := range e.containers {
		taken[c.addressIn(network)] = true
	}
	address := netip.MustParseAddr("172.18.0.2")
	for taken[address.String()] {
		address = address.Next()
	}
	return address.String()
}

func (c *Container) addressIn(network string) string {
	if c.status == "exited" {
		return ""
	}
	return cmp.Or(c.Networks[network], c.assigned[network])
}

// Die ends the process of a container.
func (e *Engine) Die(id string) {
	e.change(id, "die", map[string]string{"exitCode": "0"}, func(c *Container) { c.status = "exited" })
}

// Kill sends a signal to a container. The container's process ignores the signal and keeps running.
func (e *Engine) Kill(id string, signal int) {
	e.change(id, "kill", map[string]string{"signal": strconv.Itoa(signal)}, func(*Container) {})
}

// Cycle stops and starts a container so quickly that clients find it running again when they get the first event.
func (e *Engine) Cycle(id string) {
	e.change(id, "start", nil, func(c *Container) {
		e.send("container", "kill", id, map[string]string{"signal": "15"})
		e.send("container", "die", id, nil)
		c.started = e.tick()
	})
}

// Pause suspends a container.
func (e *Engine) Pause(id string) {
	e.change(id, "pause", nil, func(c *Container) { c.status = "paused" })
}

// Unpause continues a container.
func (e *Engine) Unpause(id string) {
	e.change(id, "unpause", nil, func(c *Container) { c.status = "running" })
}

// SetHealth sets the result of the health check.
func (e *Engine) SetHealth(id, health string) {
	e.change(id, "health_status: "+health, nil, func(c *Container) { c.Health = health })
}

// Repair makes a broken container readable, without an event.
func (e *Engine) Repair(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers[id].Broken = false
}

// Rename changes the name of a container.
func (e *Engine) Rename(id, name string) {
	e.change(id, "rename", nil, func(c *Container) { c.Name = name })
}

// Remove deletes a container.
func (e *Engine) Remove(id string) {
	e.change(id, "destroy", nil, func(*Container) { delete(e.containers, id) })
}

// Connect connects a container to a network.
func (e *Engine) Connect(id, network, address string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.containers[id]
	c.Networks = maps.Clone(c.Networks)
	c.Networks[network] = address
	e.send("network", "connect", network, map[string]string{"container": id, "name": network, "type": "bridge"})
}

func (e *Engine) change(id, action string, attributes map[string]string, change func(*Container)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.containers[id]
	change(c)
	all := map[string]string{"name": c.Name, "image": "test"}
	maps.Copy(all, c.Labels)
	maps.Copy(all, attributes)
	e.send("container", action, id, all)
}

// tick advances the Engine's clock, and returns its time. The caller holds mu.
func (e *Engine) tick() time.Time {
	e.ticks++
	return time.Unix(1767690360, e.ticks).UTC()
}

// send sends an event to all streams. The caller holds mu.
func (e *Engine) send(kind, action, id string, attributes map[string]string) {
	now := e.tick()
	for stream := range e.streams {
		stream <- map[string]any{
			"Type": kind, "Action": action, "Actor": map[string]any{"ID": id, "Attributes": attributes},
			"scope": "local", "time": now.Unix(), "timeNano": now.UnixNano(),
		}
	}
}

// ServeHTTP implements the Engine's API.
func (e *Engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	path := r.URL.Path
	if version, ok := strings.CutPrefix(path, "/v1."); ok {
		number, rest, _ := strings.Cut(version, "/")
		if n, err := strconv.Atoi(number); err != nil || n < e.oldest || n > e.newest {
			respond(w, http.StatusBadRequest, map[string]any{"message": "client version 1." + number + " is not supported"})
			return
		}
		path = "/" + rest
	}
	id, isContainer := strings.CutPrefix(path, "/containers/")
	container := e.containers[strings.TrimSuffix(id, "/json")]
	switch {
	case r.Method != http.MethodGet:
		respond(w, http.StatusMethodNotAllowed, map[string]any{"message": "only GET is expected"})
	case path == "/version":
		respond(w, http.StatusOK, map[string]any{"Version": "28.3.2", "ApiVersion": fmt.Sprint("1.", e.newest), "MinAPIVersion": fmt.Sprint("1.", e.oldest)})
	case path == "/containers/json":
		list := []any{}
		for _, c := range e.containers {
			if c.status == "running" || c.status == "paused" {
				list = append(list, map[string]any{"Id": c.ID, "Names": []string{"/" + c.Name}, "Labels": c.Labels, "State": c.status})
			}
		}
		respond(w, http.StatusOK, list)
	case path == "/events":
		e.stream(w, r)
	case isContainer && container != nil && container.Broken:
		respond(w, http.StatusInternalServerError, map[string]any{"message": "RWLayer of container " + container.ID + " is unexpectedly nil"})
	case isContainer && container != nil:
		respond(w, http.StatusOK, container.inspect())
	default:
		respond(w, http.StatusNotFound, map[string]any{"message": "No such container: " + id})
	}
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body)
}

// stream sends events until the client closes the connection. The caller holds mu. stream releases mu while it waits
// for events.
func (e *Engine) stream(w http.ResponseWriter, r *http.Request) {
	var filters map[string][]string
	if err := json.Unmarshal([]byte(r.URL.Query().Get("filters")), &filters); err != nil {
		respond(w, http.StatusBadRequest, map[string]any{"message": err.Error()})
		return
	}
	events := make(chan map[string]any, 100)
	e.streams[events] = true
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		delete(e.streams, events)
	}()
	w.Header().Set("Content-Type", "application/json")
	w.(http.Flusher).Flush()
	for {
		select {
		case event := <-events:
			action, _, _ := strings.Cut(event["Action"].(string), ":")
			if slices.Contains(filters["type"], event["Type"].(string)) && slices.Contains(filters["event"], action) {
				json.NewEncoder(w).Encode(event)
				w.(http.Flusher).Flush()
			}
		case <-r.Context().Done():
			return
		}
	}
}

// inspect returns the response of GET /containers/ID/json.
func (c *Container) inspect() map[string]any {
	state := map[string]any{
		"Status": c.status, "Running": c.status != "exited", "Paused": c.status == "paused",
		"StartedAt": c.started.Format(time.RFC3339Nano),
	}
	if c.Health != "" {
		state["Health"] = map[string]any{"Status": c.Health, "FailingStreak": 0}
	}
	exposed, ports, networks := map[string]any{}, map[string]any{}, map[string]any{}
	for _, port := range c.Exposed {
		exposed[port], ports[port] = struct{}{}, nil
	}
	if c.status != "exited" {
		for port, addresses := range c.Ports {
			var bindings []any
			for _, address := range addresses {
				host, port, _ := net.SplitHostPort(address)
				bindings = append(bindings, map[string]string{"HostIp": host, "HostPort": port})
			}
			ports[port] = bindings
		}
	}
	for name := range c.Networks {
		networks[name] = map[string]any{"IPAddress": c.addressIn(name), "GlobalIPv6Address": "", "NetworkID": "n"}
	}
	mode := c.Mode
	if mode == "" {
		mode = "bridge"
	}
	config := map[string]any{"Image": "test", "Labels": c.Labels, "ExposedPorts": exposed}
	if c.Signal != "" {
		config["StopSignal"] = c.Signal
	}
	return map[string]any{
		"Id": c.ID, "Name": "/" + c.Name, "State": state, "Config": config,
		"HostConfig":      map[string]any{"NetworkMode": mode},
		"NetworkSettings": map[string]any{"Ports": ports, "Networks": networks},
	}
}
