package docker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/announce"
	"grapevine/internal/base/netutil"
	"grapevine/internal/base/xslices"
)

// prefix is the beginning of the labels that this package reads.
const prefix = "grapevine."

// labelNames contains the names of the labels without the prefix. Case, dashes and underscores are ignored, so
// pathRemovePrefix is accepted, too.
var labelNames = []string{
	"path", "host", "path-remove-prefix", "route", "instance", "port", "scheme", "network", "address", "tunnel", "weight", "version", "region",
	"require-auth", "allow-anonymous", "claims", "endpoints", "openapi", "heartbeat", "description", "labels", "enable",
}

var (
	separators = strings.NewReplacer("-", "", "_", "")
	// aliases contains the names that the API and the flags have for a label.
	aliases = map[string]string{"hosts": "host", "routeid": "route", "instanceid": "instance", "endpoint": "endpoints"}
)

var routeID = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._-]{0,61}[A-Za-z0-9])?$`)

// isLabelled reports whether the labels ask for an announcement. A container of docker compose run has the labels of its
// service, but runs another command.
func isLabelled(labels map[string]string) bool {
	if strings.EqualFold(labels["com.docker.compose.oneoff"], "true") {
		return false
	}
	for name := range labels {
		if strings.HasPrefix(strings.ToLower(name), prefix) {
			return true
		}
	}
	return false
}

// settings are the parsed labels of a container.
type settings struct {
	announce.Config
	port     int    // port of the container; 0: its only port
	scheme   string // http or https
	network  string // network in which gateways reach the container; empty: gateways use its published port
	tunnel   bool   // the requests come through a tunnel, and are passed to Address
	disabled bool
}

// givenLabels maps the names that set takes to the labels as they are written.
type givenLabels map[string]string

func (g givenLabels) has(anyOf ...string) bool {
	return slices.ContainsFunc(anyOf, func(name string) bool { return g[name] != "" })
}

// read applies the labels that begin with prefix.
func (s *settings) read(labels map[string]string, prefix string) (givenLabels, error) {
	var faults []error
	seen := givenLabels{}
	for label, value := range xslices.ByKey(labels) {
		name, ours := strings.CutPrefix(strings.ToLower(label), prefix)
		if !ours {
			continue
		}
		name = separators.Replace(name)
		name = cmp.Or(aliases[name], name)
		if first := seen[name]; first != "" {
			faults = append(faults, fmt.Errorf("the labels %s and %s are the same setting", first, label))
			continue
		}
		seen[name] = label
		if err := s.set(name, value); err != nil {
			faults = append(faults, fmt.Errorf("label %s=%s: %w", label, value, err))
		}
	}
	return seen, errors.Join(faults...)
}

func parseLabels(labels map[string]string) (s settings, err error) {
	seen, err := s.read(labels, prefix)
	faults := []error{err}
	if s.Path == "" && seen["host"] == "" && !s.disabled {
		faults = append(faults, errors.New("the label grapevine.path is missing, for example grapevine.path=/shop/{**rest}; only with grapevine.host is it optional"))
	}
	if s.Address != "" && (s.port != 0 || s.scheme != "" || s.network != "" || s.tunnel) {
		faults = append(faults, errors.New("the label grapevine.address can't be combined with grapevine.port, scheme, network or tunnel"))
	}
	return s, errors.Join(faults...)
}

// set parses one label. name is in lower case and without separators.
func (s *settings) set(name, value string) (err error) {
	value = unquote(value)
	switch name {
	case "path":
		s.Path = value
	case "host":
		err = each(value, func(host string) error {
			s.Hosts = append(s.Hosts, host)
			return nil
		})
	case "claims":
		err = s.setClaims(value)
	case "endpoints":
		err = each(value, func(text string) error {
			e, err := ParseEndpoint(text)
			s.Endpoints = append(s.Endpoints, e)
			return err
		})
	case "labels":
		s.Labels = map[string]string{}
		if strings.HasPrefix(value, "{") && decodeJSON(value, &s.Labels) {
			break
		}
		err = each(value, func(pair string) error {
			name, value, ok := strings.Cut(pair, "=")
			s.Labels[unquote(name)] = unquote(value)
			if !ok {
				return errors.New("must be NAME=VALUE")
			}
			return nil
		})
	case "heartbeat":
		if s.Heartbeat, err = time.ParseDuration(value); err != nil {
			return errors.New("must be a duration, like 10s")
		}
	case "instance":
		s.Instance = value
	case "address":
		s.Address = value
	case "tunnel":
		s.tunnel, err = truth(value)
	case "openapi":
		s.OpenAPI = value
	case "description":
		s.Description = value
	case "pathremoveprefix":
		s.PathRemovePrefix = value
	case "route":
		s.Route = value
		if !routeID.MatchString(value) {
			return errors.New(`must be 1 to 63 of a-z, 0-9, ".", "_" and "-", with a letter or digit at both ends`)
		}
	case "version":
		s.Version = value
	case "region":
		s.Region = value
	case "network":
		s.network = value
	case "port":
		s.port, err = number(value, 1, 65535)
	case "weight":
		var weight int
		weight, err = number(value, 0, 1_000_000)
		s.Weight = &weight
	case "scheme":
		s.scheme = strings.ToLower(value)
		if s.scheme != "http" && s.scheme != "https" {
			return errors.New("must be http or https")
		}
	case "requireauth":
		s.RequireAuth, err = truth(value)
	case "allowanonymous":
		s.AllowAnonymous, err = truth(value)
	case "enable":
		var enabled bool
		enabled, err = truth(value)
		s.disabled = !enabled && err == nil
	default:
		return fmt.Errorf("unknown label; the labels are %s%s, and grapevine.routes.ID.FIELD", prefix, strings.Join(labelNames, ", "+prefix))
	}
	return err
}

// setClaims parses a list of NAME and NAME=VALUE, or the JSON of the API.
func (s *settings) setClaims(value string) error {
	if strings.HasPrefix(strings.TrimLeft(value, "[ \n"), "{") {
		var written []map[string]any
		if !decodeJSON(value, &s.Claims) || !decodeJSON(value, &written) {
			return errors.New(`must be like role=admin, or JSON like [{"type":"role","allowedValues":["admin","owner"]}]`)
		}
		for i, claim := range s.Claims {
			if len(written[i]) > 1 && claim.Value == "" && len(claim.AllowedValues) == 0 { // as below
				return fmt.Errorf("the claim %q has no value: give the required value, or remove the field to accept any", claim.Type)
			}
		}
		return nil
	}
	return each(value, func(text string) error {
		name, value, hasValue := strings.Cut(text, "=")
		value = unquote(value)
		if hasValue && value == "" { // an unset variable must not allow every value
			return errors.New("has no value: write NAME=VALUE, or NAME for any value")
		}
		s.Claims = append(s.Claims, announce.Claim{Type: unquote(name), Value: value})
		return nil
	})
}

// decodeJSON also accepts the single quotes in which Ansible writes lists and dictionaries.
func decodeJSON(text string, into any) (ok bool) {
	if !strings.Contains(text, `"`) {
		text = strings.ReplaceAll(text, "'", `"`)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	return json.Valid([]byte(text)) && decoder.Decode(into) == nil
}

// unquote removes the quotes that Compose keeps in a list of NAME="VALUE".
func unquote(text string) string {
	text = strings.TrimSpace(text)
	if len(text) > 1 && (text[0] == '"' || text[0] == '\'') && strings.IndexByte(text[1:], text[0]) == len(text)-2 {
		return text[1 : len(text)-1]
	}
	return text
}

// each calls parse for the elements of a list. They are separated by commas or lines, and may be written as Ansible does:
// ['a', 'b']. An empty element is an error, because an unset variable must not remove a restriction.
func each(list string, parse func(string) error) error {
	if len(list) > 1 && list[0] == '[' && list[len(list)-1] == ']' {
		if _, err := netip.ParseAddr(list[1:strings.IndexByte(list, ']')]); err != nil { // not a host like [::1]
			list = strings.TrimSpace(list[1 : len(list)-1])
		}
	}
	for element := range strings.SplitSeq(strings.NewReplacer(",\n", ",", "\n", ",").Replace(list), ",") {
		element = unquote(element)
		if element == "" {
			return errors.New("is empty, or has an empty element: fill it in, or remove it")
		}
		if err := parse(element); err != nil {
			return fmt.Errorf("%q: %w", element, err)
		}
	}
	return nil
}

func number(text string, least, most int) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("must be a number from %d to %d", least, most)
	}
	return n, nil
}

// truth accepts the spellings of YAML 1.1 and Python.
func truth(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0":
		return false, nil
	}
	return false, errors.New("must be true or false")
}

// describe returns a container's own route, with its address and ids. host is the address at which other nodes reach
// this machine. If there are no other nodes, it is a loopback address. network is used for containers without the label
// grapevine.network.
func describe(c *container, labels map[string]string, host, network string) (s settings, err error) {
	if s, err = parseLabels(labels); err != nil || s.disabled {
		return s, err
	}
	err = s.complete(c, host, network)
	return s, err
}

// complete adds the address and the ids that the labels don't give.
func (s *settings) complete(c *container, host, network string) error {
	s.network = cmp.Or(s.network, network)
	if s.tunnel {
		host = "127.0.0.1" // only this process connects to the container
	}
	if s.Address == "" {
		where, err := s.endpoint(c, host)
		if err != nil {
			return err
		}
		s.Address = cmp.Or(s.scheme, "http") + "://" + where
	}
	s.Route = cmp.Or(s.Route, defaultRoute(c))
	s.Instance = cmp.Or(s.Instance, c.ID[:min(len(c.ID), 12)]) // the short id that docker ps prints
	return nil
}

// defaultRoute returns PROJECT-SERVICE for a container of Docker Compose, so that all replicas on all hosts share a
// route. For other containers, it returns the container's name.
func defaultRoute(c *container) string {
	project, service := c.Config.Labels["com.docker.compose.project"], c.Config.Labels["com.docker.compose.service"]
	if project != "" && service != "" {
		return project + "-" + service
	}
	return strings.TrimPrefix(c.Name, "/")
}

// endpoint returns the host and port at which gateways reach the container.
func (s *settings) endpoint(c *container, host string) (string, error) {
	port, err := s.choosePort(c)
	if err != nil {
		return "", err
	}
	if owner, shares := c.sharesNetwork(); shares {
		c = c.owner
		if c == nil {
			return "", fmt.Errorf("it uses the network of the container %.12s, which does not run: start that one first", owner)
		}
	}
	text := strconv.Itoa(port)
	if c.HostConfig.NetworkMode == "host" {
		return net.JoinHostPort(host, text), nil
	}
	if s.network != "" {
		ip := addressIn(c, s.network)
		if ip == "" {
			return "", fmt.Errorf("it has no address in the network %q; its networks are %q", s.network, slices.Sorted(maps.Keys(c.NetworkSettings.Networks)))
		}
		return net.JoinHostPort(ip, text), nil
	}
	if bindings := c.NetworkSettings.Ports[text+"/tcp"]; len(bindings) > 0 {
		return published(bindings, host)
	}
	// Containers on other hosts can have the same addresses. The container's own address is therefore only used if
	// there are no other hosts.
	if netutil.IsLoopback(host) {
		for _, network := range slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) {
			if ip := addressIn(c, network); ip != "" {
				return net.JoinHostPort(ip, text), nil
			}
		}
		return "", errors.New("it has no network")
	}
	return "", &unpublishedError{
		problem: fmt.Sprintf("port %d is not published, so other hosts can't reach it", port),
		advice:  fmt.Sprintf("publish it, for example with -p %d, or set grapevine.network to a network that all gateways reach", port),
	}
}

// choosePort returns the port in the label grapevine.port. Without this label, it returns the published TCP port if
// there is exactly one, or else the exposed TCP port if there is exactly one.
func (s *settings) choosePort(c *container) (int, error) {
	if s.port != 0 {
		return s.port, nil
	}
	exposed, open := map[int]bool{}, map[int]bool{}
	note := func(port string, isPublished bool) {
		if text, ok := strings.CutSuffix(port, "/tcp"); ok {
			if n, err := strconv.Atoi(text); err == nil {
				exposed[n] = true
				if isPublished {
					open[n] = true
				}
			}
		}
	}
	for port := range c.Config.ExposedPorts {
		note(port, false)
	}
	for port, bindings := range c.NetworkSettings.Ports {
		note(port, len(bindings) > 0)
	}
	for _, ports := range []map[int]bool{open, exposed} {
		if len(ports) == 1 {
			for port := range ports {
				return port, nil
			}
		}
	}
	if len(exposed) == 0 {
		return 0, errors.New("it exposes no TCP port: set grapevine.port to the port on which it listens")
	}
	return 0, fmt.Errorf("it exposes the ports %v: set grapevine.port to one of them", slices.Sorted(maps.Keys(exposed)))
}

func addressIn(c *container, network string) string {
	n := c.NetworkSettings.Networks[network]
	return cmp.Or(n.IPAddress, n.GlobalIPv6Address)
}

// published returns the address of a published port. If the port is published on all interfaces, host is used as the
// address.
func published(bindings []binding, host string) (string, error) {
	own, other := "0.0.0.0", "::" // the two families can have different ports
	if strings.Contains(host, ":") {
		own, other = other, own
	}
	hasOwn := slices.ContainsFunc(bindings, func(b binding) bool { return b.HostIP == own })
	local := ""
	for _, b := range bindings {
		ip, err := netip.ParseAddr(b.HostIP)
		switch {
		case b.HostIP == other && hasOwn:
		case b.HostIP == "" || err == nil && ip.IsUnspecified():
			return net.JoinHostPort(host, b.HostPort), nil
		case err == nil && ip.IsLoopback():
			local = net.JoinHostPort(b.HostIP, b.HostPort)
		default:
			return net.JoinHostPort(b.HostIP, b.HostPort), nil
		}
	}
	if !netutil.IsLoopback(host) {
		return "", &unpublishedError{
			problem: fmt.Sprintf("its port is published on %s only, which other hosts can't reach", local),
			advice:  "publish it without an address, or on " + host,
		}
	}
	return local, nil
}

// signalNumbers contains the numbers of the signals that images use as STOPSIGNAL.
var signalNumbers = map[string]string{
	"": "15", "TERM": "15", "INT": "2", "QUIT": "3", "KILL": "9", "HUP": "1", "USR1": "10", "USR2": "12", "WINCH": "28", "RTMIN+3": "37",
}

// stops reports whether a signal asks the container to stop. signal is the signal's number, for example "15".
func (c *container) stops(signal string) bool {
	name := strings.TrimPrefix(strings.ToUpper(c.Config.StopSignal), "SIG")
	return signal == signalNumbers["KILL"] || signal == cmp.Or(signalNumbers[name], name)
}
