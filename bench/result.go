//go:build linux

package main

import (
	"time"

	"grapevine/bench/internal/wire"
)

// row is one measurement. It is one line of the raw results.
type row struct {
	Work     string        `json:"work"`
	Peer     string        `json:"peer"`
	Sweep    int           `json:"sweep"`
	Client   string        `json:"client,omitempty"`
	Requests int           `json:"requests"`
	Failed   int           `json:"failed"`
	Bytes    int           `json:"bodyBytes,omitempty"` // that the client has received
	Seconds  float64       `json:"seconds,omitempty"`
	CPU      time.Duration `json:"cpuNs,omitempty"` // of the proxy
	P99      int           `json:"p99us,omitempty"`
	Idle     float64       `json:"idleBytes,omitempty"` // memory per idle connection
	Resident int           `json:"residentBytes,omitempty"`
	Live     time.Duration `json:"liveNs,omitempty"` // from the start of the change until the new route answers
	Detail   *wire.Result  `json:"detail,omitempty"`
	Problem  string        `json:"problem,omitempty"` // why the measurement failed
}

func (r row) hasProblem() bool { return r.Problem != "" }

// run is the result of one run, from which the tables are made.
type run struct {
	Start   time.Time     `json:"start"`
	End     time.Time     `json:"end,omitzero"`
	Command string        `json:"command"`
	Sweeps  int           `json:"sweeps"`
	Each    time.Duration `json:"durationNs"`
	CPUs    int           `json:"cpus"`
	Model   string        `json:"model"` // of the CPU
	Go      string        `json:"go"`
	Smoke   bool          `json:"smoke"`
	Others  float64       `json:"others"` // share of the two CPUs that other programs used during the most disturbed group of works
	Peers   []peerFacts   `json:"peers"`
	// Instructions has the ratio before ÷ Grapevine for the works whose instructions were counted.
	Instructions map[string]float64 `json:"instructions,omitempty"`
	// Added has the share of instructions that each counted work adds to a plain request.
	Added map[string]float64 `json:"added,omitempty"`
	rows  []row
}

type peerFacts struct {
	Name    string `json:"name"`
	Product string `json:"product"`
	Version string `json:"version,omitempty"`
	SHA256  string `json:"sha256,omitempty"`
	Skipped string `json:"skipped,omitempty"` // why it was not measured
}

// perMillion returns the CPU seconds of the proxy per million requests, or 0 if there were no requests.
func perMillion(r row) float64 {
	if ok := r.Requests - r.Failed; ok > 0 {
		return r.CPU.Seconds() / float64(ok) * 1e6
	}
	return 0
}
