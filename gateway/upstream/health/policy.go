package health

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Policy defines how the health of a group's members is determined. It is comparable.
type Policy struct {
	// TLS identifies the settings of TLS connections to the members. When it changes, members that could not be
	// reached are tried again at once.
	TLS string
	// Active enables active checks. Check defines them, without an address.
	Active bool
	Check  Check
	// Probers is the number of nodes that make the checks for all. 0 means that each node makes its own.
	Probers int
	// Failures is the number of consecutive failures after which a member is ejected; 0 means never. The first
	// ejection lasts for EjectFor. At most MaxPercent of the members are ejected at a time.
	Failures   int
	EjectFor   time.Duration
	MaxPercent int
	// Statuses are the status codes that count as failed requests.
	Statuses Statuses
	// GRPCStatuses are the gRPC statuses that count as failures.
	GRPCStatuses exchange.GRPCStatuses
}

// Statuses is a set of status codes. The zero set is empty.
type Statuses [10]uint64

// Has reports whether a code is in the set. It returns false for codes above 639.
func (s *Statuses) Has(code int) bool {
	return uint(code) < 64*uint(len(s)) && s[code/64]&(1<<(code%64)) != 0
}

// NewStatuses returns a set of codes.
func NewStatuses(codes []spec.Status) (s Statuses) {
	for _, code := range codes {
		s[code/64] |= 1 << (code % 64)
	}
	return s
}

// PolicyOf returns the policy for a cluster's health configuration, including defaults. Passive ejection is on
// by default: without it, each request to an unreachable host would wait for the connection timeout.
func PolicyOf(h *spec.Health) Policy {
	h = cmp.Or(h, &spec.Health{})
	var p Policy
	if passive := h.Passive; passive == nil {
		p.setPassive(&spec.PassiveHealth{})
	} else if passive.Enabled == nil || *passive.Enabled {
		p.setPassive(passive)
	}
	if h.Active != nil {
		p.Active, p.Check = true, checkOf(h.Active)
		p.Probers = cmp.Or(h.Active.Probers, spec.DefaultProbers)
	}
	return p
}

func (p *Policy) setPassive(passive *spec.PassiveHealth) {
	p.Failures = cmp.Or(passive.ConsecutiveFailures, spec.DefaultConsecutiveFailures)
	p.EjectFor = time.Duration(cmp.Or(passive.EjectFor, spec.DefaultEjectFor))
	p.MaxPercent = cmp.Or(passive.MaxEjectedPercent, spec.DefaultMaxEjectedPercent)
	codes := passive.FailureStatus
	if codes == nil {
		codes = spec.DefaultFailureStatus()
	}
	p.Statuses = NewStatuses(codes)
	p.GRPCStatuses = exchange.NewGRPCStatuses(passive.FailureGRPCStatus)
}

func checkOf(a *spec.ActiveHealth) Check {
	interval := cmp.Or(a.Interval, spec.DefaultHealthInterval)
	var statuses []string
	for _, status := range a.Status {
		statuses = append(statuses, strconv.Itoa(int(status)))
	}
	headers := ""
	if len(a.Headers) > 0 {
		headers = fmt.Sprintf("%q", a.Headers)
	}
	return Check{
		Headers: headers,
		Path:    string(a.Path), Host: string(a.Host), Statuses: strings.Join(statuses, ","),
		Interval: time.Duration(interval),
		Timeout:  time.Duration(cmp.Or(a.Timeout, min(spec.DefaultHealthTimeout, interval))),
		Rise:     cmp.Or(a.HealthyAfter, spec.DefaultHealthyAfter),
		Fall:     cmp.Or(a.UnhealthyAfter, spec.DefaultUnhealthyAfter),
	}
}

// connectCheck returns a check that only connects, without a request.
func (p Policy) connectCheck(address string, interval, timeout time.Duration) Check {
	return Check{Address: address, TLS: p.TLS, Interval: interval, Timeout: timeout, Rise: 1, Fall: 1}
}

const (
	returnEvery  = 10 * time.Second
	returnWithin = 2 * time.Second
)

// returnCheck returns the check that an ejected member must pass if there are no active checks. It only
// connects.
func (p Policy) returnCheck(address string) Check {
	every := min(p.EjectFor, returnEvery)
	return p.connectCheck(address, every, min(returnWithin, every))
}
