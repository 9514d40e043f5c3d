package restart

import (
	"bufio"
	"encoding/json"
	"net"
	"net/netip"
	"os"
	"time"

	"grapevine/gateway/rollout"
)

// The two processes may be of different releases, so fields of these messages may be added, but never changed.

// message has one field set.
type message struct {
	// The successor sends these, and a check only the first.
	Hello   *hello  `json:"hello,omitempty"`
	Failed  string  `json:"failed,omitempty"`  // why it can't start
	Serving bool    `json:"serving,omitempty"` // it accepts connections
	Ready   bool    `json:"ready,omitempty"`   // it has also met its cluster
	Orders  *Orders `json:"orders,omitempty"`

	// The old process sends these.
	State  *State  `json:"state,omitempty"`
	Main   bool    `json:"main,omitempty"` // the successor is now the main process of the service
	Stop   bool    `json:"stop,omitempty"` // the service was told to stop meanwhile
	Report *Report `json:"report,omitempty"`
}

type hello struct {
	Version string `json:"version"`
}

// State is what a successor needs beside the data directory.
type State struct {
	Memory
	PID     int    `json:"pid"`
	Version string `json:"version"`
	Level   int    `json:"level"`
	// Rev is the revision of the store, or "" if the node had not caught up with its cluster.
	Rev string `json:"rev,omitempty"`
	// Path is the path of the installed program.
	Path string `json:"path"`
	// Sockets are the names of the descriptors that follow the descriptor of the socket pair.
	Sockets []string `json:"sockets,omitempty"`
	// Drain and StopTimeout are how long the old process waits for its exchanges, normally and after Orders.Stop.
	Drain       time.Duration `json:"drain"`
	StopTimeout time.Duration `json:"stopTimeout"`
	// Failure says why the installed program has failed. It is set if the successor is the old program.
	Failure string `json:"failure,omitempty"`
}

// Memory is the state of a gateway that is not on disk, and decides where requests go.
type Memory struct {
	Unhealthy []Unhealthy `json:"unhealthy,omitempty"`
	Ejections []Ejection  `json:"ejections,omitempty"`
	// Services has those that have stopped or crashed, see plan.Plan.ServiceHistories.
	Services map[string][]byte `json:"services,omitempty"`
	// CanaryPart is nil unless the node serves a canary, or waits for the end of its lead.
	CanaryPart *rollout.Handover `json:"canaryPart,omitempty"`
}

// Unhealthy is a destination that fails its active checks.
type Unhealthy struct {
	Cluster string `json:"cluster"`
	Address string `json:"address"`
	Why     string `json:"why"`
}

// Ejection is a destination that is avoided because its requests have failed.
type Ejection struct {
	Unhealthy
	// Until is when it gets a trial request, which may be in the past.
	Until time.Time `json:"until"`
	// Consecutive is the number of its ejections in a row.
	Consecutive int `json:"consecutive"`
}

// Orders are the successor's restrictions, which also apply to the exchanges of the old process.
type Orders struct {
	Maintenance []Window `json:"maintenance,omitempty"`
	// Blocks has the end of each block. It is nil if they have not changed.
	Blocks map[netip.Prefix]time.Time `json:"blocks"`
	// Draining are the keys of the instances for which a drain has waited.
	Draining []string `json:"draining,omitempty"`
	// Unsubscribe has those of them whose subscriptions must end.
	Unsubscribe []string `json:"unsubscribe,omitempty"`
	Stop        bool     `json:"stop,omitempty"`
}

// Window is a maintenance that is switched on.
type Window struct {
	Cluster string `json:"cluster"`
	Local   bool   `json:"local,omitempty"`
	Value   string `json:"value"` // JSON
}

// Report answers Orders. It is counted after they have taken effect.
type Report struct {
	Requests int `json:"requests"`
	Streams  int `json:"streams"`
	// Connections counts the connections of clients, and Tunnels counts the tunnels to instances that other nodes may still use.
	Connections int `json:"connections"`
	Tunnels     int `json:"tunnels"`
	// Clusters has the exchanges by cluster, and under "" the exchanges of all clusters. Instances has the exchanges of Orders.Draining.
	Clusters  map[string]int64 `json:"clusters,omitempty"`
	Instances map[string]int64 `json:"instances,omitempty"`
	// NonReads is like Clusters without the reads, for the clusters of Orders.Maintenance.
	NonReads map[string]int64 `json:"nonReads,omitempty"`
	// Busy lists the instances in Instances that have not yet answered a write.
	Busy []string `json:"busy,omitempty"`
	// Destinations has the exchanges by cluster and address.
	Destinations map[string]map[string]int64 `json:"destinations,omitempty"`
}

const maxMessage = 256 << 20

// pair is one end of the socket pair. Any goroutine may send, but only one may receive.
type pair struct {
	net.Conn
	lines *bufio.Scanner
}

// newPair closes the file.
func newPair(file *os.File) (*pair, error) {
	defer file.Close()
	conn, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	lines := bufio.NewScanner(conn)
	lines.Buffer(nil, maxMessage)
	return &pair{conn, lines}, nil
}

// send ignores errors, because receive also notices that the other process has ended.
func (p *pair) send(m message) { _ = json.NewEncoder(p).Encode(m) }

// receive returns false if the other process has ended, or has sent something else than a message.
func (p *pair) receive() (m message, ok bool) {
	ok = p.lines.Scan() && json.Unmarshal(p.lines.Bytes(), &m) == nil
	return m, ok
}
