package tail

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"grapevine/internal/keyscope"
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
	// Only has the routes of a team. Nodes below feature level 4 ignore it.
	Only keyscope.Routes `json:"only,omitempty"`
	// ShowVariables selects nothing. Without it, nodes from feature level 3 on hide the values of their files' variables.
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
	only        keyscope.Routes
	least, most int          // statuses
	clients     netip.Prefix // invalid: all
}

func (f Filter) compile() (matcher, error) {
	m := matcher{route: f.Route, id: f.ID, only: f.Only, most: 999}
	if len(f.Route) > maxRoute {
		return m, fmt.Errorf("route %.40q: is longer than %d bytes", f.Route, maxRoute)
	}
	if len(f.ID) > maxID {
		return m, fmt.Errorf("id %.40q: is longer than %d bytes; use the correlationId of a response", f.ID, maxID)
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

func (m *matcher) matches(route, id string, status int, client netip.Addr) bool {
	if !m.only.Has(route) {
		return false
	}
	return (m.route == "" || m.route == route) && (m.id == "" || m.id == id) && m.least <= status && status <= m.most &&
		(!m.clients.IsValid() || m.clients.Contains(client.Unmap().WithZone("")))
}
