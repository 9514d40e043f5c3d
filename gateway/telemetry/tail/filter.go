package tail

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/base/userinput"
	"grapevine/kv/keyscope"
)

// Filter selects the requests that match all of its fields that are not empty.
type Filter struct {
	Route string `json:"route,omitempty"`
	// Status is a status, such as 503, or a class, such as 5xx.
	Status string `json:"status,omitempty"`
	// Client is an address or a CIDR range.
	Client string `json:"client,omitempty"`
	// ID is a correlation id.
	ID string `json:"id,omitempty"`
	// Consumer is the name of a consumer.
	Consumer string `json:"consumer,omitempty"`
	// Since is a duration before now, or a time as in RFC 3339.
	Since string `json:"since,omitempty"`
	// Only has the routes of a team.
	Only keyscope.Routes `json:"only,omitempty"`
	// ShowVariables selects nothing. Without it, nodes hide the values of their files' variables.
	ShowVariables bool `json:"showVariables,omitempty"`
}

// maxRoute is more than the length of any route's id.
const maxRoute = 512

// Check returns an error that begins with the name of an invalid field.
func (f Filter) Check() error {
	_, err := f.compile()
	return err
}

type matcher struct {
	route, id   string
	consumer    string
	since       time.Time
	only        keyscope.Routes
	least, most int          // statuses
	clients     netip.Prefix // invalid: all
}

func (f Filter) compile() (matcher, error) {
	m := matcher{route: f.Route, id: f.ID, consumer: f.Consumer, only: f.Only, most: 999}
	if len(f.Route) > maxRoute {
		return m, fmt.Errorf("route %.40q: is longer than %d bytes", f.Route, maxRoute)
	}
	if len(f.ID) > maxID {
		return m, fmt.Errorf("id %.40q: is longer than %d bytes; use the correlationId of a response", f.ID, maxID)
	}
	if len(f.Consumer) > maxName {
		return m, fmt.Errorf("consumer %.40q: is longer than %d bytes", f.Consumer, maxName)
	}
	if ago, _ := time.ParseDuration(f.Since); ago > 0 {
		m.since = time.Now().Add(-ago)
	} else if f.Since != "" && m.since.UnmarshalText([]byte(f.Since)) != nil {
		return m, fmt.Errorf("since %.40q: must be a positive duration, such as 10m or 2h, or a time, such as 2026-01-31T08:00:00Z%s", f.Since, userinput.DaysHint(f.Since))
	}
	if f.Status != "" {
		digits, isClass := strings.CutSuffix(strings.ToLower(f.Status), "xx")
		m.least, _ = strconv.Atoi(digits) // 0 after an error
		m.most = m.least
		if isClass {
			m.least, m.most = 100*m.least, 100*m.least+99
		}
		if len(f.Status) != 3 || m.least < 100 || m.least > 599 {
			return m, fmt.Errorf("status %.40q: must be a status from 100 to 599, such as 503, or a class, such as 5xx", f.Status)
		}
	}
	if f.Client != "" {
		clients, err := netip.ParsePrefix(f.Client)
		if address, notOne := netip.ParseAddr(f.Client); notOne == nil {
			clients, err = address.Prefix(address.BitLen())
		}
		if err != nil {
			return m, fmt.Errorf("client %.60q: must be an address, such as 192.0.2.7, or a range, such as 10.0.0.0/8", f.Client)
		}
		m.clients = clients
		if clients.Addr().Is4In6() && clients.Bits() >= 96 {
			m.clients = netip.PrefixFrom(clients.Addr().Unmap(), clients.Bits()-96)
		}
	}
	return m, nil
}

func (m *matcher) rejects(r *Record) bool {
	return r == nil || r.At.Before(m.since) || !m.matches(r.Route, r.CorrelationID, r.Consumer, r.Status, r.Client)
}

func (m *matcher) matches(route, id, consumer string, status int, client netip.Addr) bool {
	if !m.only.Has(route) || (m.consumer != "" && !strings.EqualFold(m.consumer, consumer)) {
		return false
	}
	return (m.route == "" || m.route == route) && (m.id == "" || m.id == id) && m.least <= status && status <= m.most &&
		(!m.clients.IsValid() || m.clients.Contains(client.Unmap().WithZone("")))
}
