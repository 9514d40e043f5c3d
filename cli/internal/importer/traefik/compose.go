package traefik

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/compose"
	"grapevine/cli/internal/importer/source"
)

// isCompose matches Compose files. Traefik's own files have no services at the top level.
var isCompose = regexp.MustCompile(`(?m)^(services|include):`)

var containerProviders = []string{"docker", "swarm"}

// compose returns the configuration in the Compose files among roots, in the form of Traefik's own files: the static
// one from Traefik's arguments and variables, and the dynamic one from labels.
func (c *converter) compose(roots []*source.Node) []*source.Node {
	loader := &compose.Loader{Builder: c.Builder, Reader: &c.reader, Getenv: c.Getenv}
	containers, gaps := loader.Load(roots)
	c.closeAll(gaps) // a missing file may have Traefik itself, or any middleware
	if containers == nil {
		return nil
	}
	file := containers[0].Message("").File
	static, dynamic := c.reader.NewRoot(file), c.reader.NewRoot(file)
	for _, s := range containers {
		c.staticSettings(static, s, loader, roots)
	}
	exposed := true
	for _, root := range append(slices.Clip(roots), static) {
		for _, provider := range containerProviders {
			exposed = root.Get("providers", provider, "exposedByDefault").Bool(true) && exposed
			c.defaultRule = cmp.Or(root.Get("providers", provider, "defaultRule"), c.defaultRule)
			c.readConstraints(root.Get("providers", provider, "constraints"))
		}
	}
	static.Get("providers").Skip()
	c.Omit(c.defaultRule, "a container gets a route only from a label with a rule")
	ignored := map[string]*compose.Service{}
	containers = slices.DeleteFunc(containers, func(s *compose.Service) bool {
		enabled := isEnabled(s, exposed) && c.meetsConstraints(s)
		if !enabled && len(labels(s)) > 0 {
			ignored[s.Name] = s
		}
		return !enabled
	})
	servers := map[string]int{}
	for _, s := range containers {
		if other := ignored[s.Name]; other != nil {
			s.Gaps = append(s.Gaps, compose.Value{At: other.Node, Text: "these labels are ignored, because the file counts as another project; " +
				"if it overrides " + s.Message("").File + ", give both files the same top-level name, or else rename the service"})
		}
		if s.Inactive && len(labels(s)) > 0 {
			s.Gaps = append(s.Gaps, compose.Value{At: s.Values["profiles"][0].At, Text: "the service runs only with a profile; to do: set COMPOSE_PROFILES"})
		}
		c.container(dynamic, s, servers)
	}
	return []*source.Node{static, dynamic}
}

func (c *converter) closeAll(gaps []compose.Value) {
	for _, gap := range gaps {
		c.Note(gap.At, "%s", gap.Text)
		importer.Put(&c.gaps, nil, gap)
	}
}

func (c *converter) closeIfIncomplete(r *route, definition *source.Node) {
	if gap := cmp.Or(c.gaps[definition], c.gaps[nil]); gap.At != nil {
		r.Deny(gap.At, "%s", gap.Text)
	}
}

func allLabels(s *compose.Service) []compose.Value {
	return slices.Concat(s.Values["labels"], s.Values["deploy.labels"])
}

// labels returns the labels that are for Traefik, or whose names are unknown.
func labels(s *compose.Service) []compose.Value {
	return slices.DeleteFunc(allLabels(s), func(v compose.Value) bool {
		return !strings.HasPrefix(v.Name, "traefik.") && !strings.EqualFold(v.Name, "traefik.enable") && !compose.IsUnknown(v.Name)
	})
}

func isEnabled(s *compose.Service, exposed bool) bool {
	enabled := exposed || s.Gaps != nil // a missing file may enable it
	for _, v := range labels(s) {
		if strings.EqualFold(v.Name, "traefik.enable") {
			enabled, _ = strconv.ParseBool(compose.Known(v.At, v.Text))
		}
	}
	return enabled
}

// isSelector matches the labels that only tell Traefik whether and where to reach a container.
var isSelector = regexp.MustCompile(`^((?i)enable|(docker|swarm)\.network|constraint[^.]*)$`)

var (
	notInDefaultHost = regexp.MustCompile(`[^\pL\pN]+`)
	labelOwner       = regexp.MustCompile(`(?i)^http\.(routers|services|middlewares)\.([^.]+)\.`)
)

// container adds the labels of a Compose service to dynamic. servers counts the servers of each of Traefik's services.
func (c *converter) container(dynamic *source.Node, s *compose.Service, servers map[string]int) {
	n, names := s.Node, map[string][]string{}
	for _, v := range labels(s) {
		key := strings.TrimPrefix(compose.Known(v.At, v.Name), "traefik.")
		if isSelector.MatchString(key) {
			continue
		}
		dynamic.Set(v.At, key, compose.Known(v.At, v.Text))
		if m := labelOwner.FindStringSubmatch(key); m != nil {
			names[strings.ToLower(m[1])] = append(names[strings.ToLower(m[1])], m[2])
		}
	}
	routers, services := names["routers"], importer.Unique(names["services"])
	for _, gap := range s.Gaps {
		c.Note(gap.At, "%s", gap.Text)
		for _, kind := range []string{"routers", "middlewares"} {
			for _, name := range names[kind] {
				if definition := dynamic.Get("http", kind, name); definition != nil {
					importer.Put(&c.gaps, definition, gap)
				}
			}
		}
	}
	if services == nil && routers != nil && lowestPort(s) != "" {
		name := strings.ReplaceAll(n.Name, ".", "-")
		for servers[name] > 0 { // Traefik adds the project's name, so equal names of two projects stay apart
			name += "-"
		}
		services = []string{name}
	}
	isInternal := false
	for _, name := range importer.Unique(routers) {
		router := dynamic.Get("http", "routers", name)
		if s.Values["deploy.labels"] == nil && c.defaultRule == nil { // in a swarm, the host has the name of the stack
			importer.Put(&c.defaultHosts, router, notInDefaultHost.ReplaceAllString(s.Name+"-"+s.Project, "-"))
		}
		switch {
		case router == nil: // Set has read the name as an item of a list, or as another router's name
			n.Fail("can't convert the router name %q: use only ASCII letters, digits, - and _", name)
		case router.Get("service") != nil:
			isInternal = isInternal || strings.HasSuffix(router.Get("service").Text(), "@internal")
		case len(services) == 1:
			router.Set(router, "service", services[0])
		default:
			c.Note(router, "has no service: add the label traefik.http.services.NAME.loadbalancer.server.port, or name one of several services")
		}
	}
	for _, name := range services {
		balancer := dynamic.Set(n, "http.services."+name+".loadBalancer", "")
		server := balancer.Get("server")
		url := server.Get("url").Text()
		if url == "" {
			url = cmp.Or(server.Get("scheme").Text(), "http") + "://" + c.hostOf(s) + ":" + cmp.Or(server.Get("port").Text(), lowestPort(s), "80")
		}
		if isInternal {
			importer.Put(&c.placeholders, dynamic.Get("http", "services", name), true)
		}
		balancer.Set(n, fmt.Sprintf("servers[%d].url", servers[name]), url)
		servers[name]++
	}
}

// hostOf returns the name of a service's address. In another container's network, a service has no name of its own.
func (c *converter) hostOf(s *compose.Service) string {
	for _, mode := range s.Values["network_mode"] {
		if _, owner, shares := strings.Cut(mode.Text, ":"); shares {
			return compose.Known(mode.At, owner)
		}
		if mode.Text != "" {
			c.Note(mode.At, "to do: the name %s doesn't resolve with this mode; give its destination an address that the gateway reaches", s.Name)
		}
	}
	return s.Name
}

var containerPort = regexp.MustCompile(`(?:^|:)(\d+)(?:-\d+)?(?:/tcp)?$`)

// lowestPort returns the port that Traefik uses without a label, or "" if only the image knows it.
func lowestPort(s *compose.Service) string {
	var ports []int
	for _, v := range slices.Concat(s.Values["expose"], s.Values["ports"]) {
		if m := containerPort.FindStringSubmatch(v.Text); m != nil {
			port, _ := strconv.Atoi(m[1])
			ports = append(ports, port)
		}
	}
	if ports == nil {
		return ""
	}
	return strconv.Itoa(slices.Min(ports))
}
