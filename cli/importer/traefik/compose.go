package traefik

import (
	"cmp"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/cli/importer"
	"grapevine/cli/importer/source"
)

// isCompose matches Compose files. Traefik's own files have no services at the top level.
var isCompose = regexp.MustCompile(`(?m)^services:`)

// compose returns the configuration in the Compose files among roots, in the form of Traefik's own files: the static
// one from Traefik's arguments and variables, and the dynamic one from labels.
func (c *converter) compose(roots []*source.Node) []*source.Node {
	var containers []*source.Node
	for _, root := range roots {
		if all := root.Get("services").All(); all != nil {
			c.Omit(root.Get("include"), "to get the services of these files, import the output of docker compose config")
			containers = append(containers, all...)
			root.Skip()
		}
	}
	if containers == nil {
		return nil
	}
	file := containers[0].Message("").File
	static, dynamic := c.reader.NewRoot(file), c.reader.NewRoot(file)
	for n := range source.WithinLimits(containers) {
		c.staticSettings(static, n)
	}
	exposed := true
	for _, root := range append(slices.Clip(roots), static) {
		for _, provider := range []string{"docker", "swarm"} {
			exposed = root.Get("providers", provider, "exposedByDefault").Bool(true) && exposed
			if n := root.Get("providers", provider, "constraints"); n.Text() != "" {
				n.Fail("can't be converted: remove it, together with the services that it excludes")
			}
		}
	}
	static.Get("providers").Skip()
	servers := map[string]int{}
	for n := range source.WithinLimits(containers) {
		c.container(dynamic, n, exposed, servers)
	}
	return []*source.Node{static, dynamic}
}

var staticSetting = regexp.MustCompile(`(?i)^(entrypoints|core|providers\.(docker|swarm))\.`)

func (c *converter) staticSettings(static, container *source.Node) {
	for _, n := range append(slices.Clip(container.Get("command").Peek()), container.Get("command")) {
		if len(n.Peek()) > 0 {
			continue
		}
		words := strings.Fields(n.Text())
		for i, word := range words {
			key, value, hasValue := strings.Cut(strings.TrimPrefix(strings.Trim(word, `"'`), "--"), "=")
			if !hasValue && i+1 < len(words) && !strings.HasPrefix(words[i+1], "--") {
				value = words[i+1]
			}
			if staticSetting.MatchString(key) {
				static.Set(n, key, cmp.Or(c.interpolate(n, strings.Trim(value, `"'`)), "true"))
			}
		}
	}
	for n, pair := range pairs(container.Get("environment")) {
		name, ok := strings.CutPrefix(pair[0], "TRAEFIK_")
		if key := strings.ToLower(strings.ReplaceAll(name, "_", ".")); ok && staticSetting.MatchString(key) {
			static.Set(n, key, c.interpolate(n, pair[1]))
		}
	}
}

// pairs returns the names and values of fields, or of lists with items of the form NAME=VALUE.
func pairs(sections ...*source.Node) iter.Seq2[*source.Node, [2]string] {
	return func(yield func(*source.Node, [2]string) bool) {
		for _, section := range sections {
			for n := range source.WithinLimits(section.All()) {
				name, value := n.Name, n.Text()
				if section.IsList() {
					name, value, _ = strings.Cut(value, "=")
				}
				if !yield(n, [2]string{strings.TrimSpace(name), value}) {
					return
				}
			}
		}
	}
}

var labelOwner = regexp.MustCompile(`(?i)^http\.(routers|services)\.([^.]+)\.`)

// container adds the labels of a Compose service to dynamic. servers counts the servers of each of Traefik's services.
func (c *converter) container(dynamic, n *source.Node, enabled bool, servers map[string]int) {
	labels := pairs(n.Get("labels"), n.Get("deploy", "labels"))
	for label, pair := range labels {
		if strings.EqualFold(pair[0], "traefik.enable") {
			enabled, _ = strconv.ParseBool(c.interpolate(label, pair[1]))
		}
	}
	if !enabled {
		return
	}
	var routers, services []string
	for label, pair := range labels {
		key, ok := strings.CutPrefix(pair[0], "traefik.")
		if !ok || key == "enable" || key == "docker.network" || key == "swarm.network" {
			continue
		}
		key = c.interpolate(label, key)
		dynamic.Set(label, key, c.interpolate(label, pair[1]))
		if m := labelOwner.FindStringSubmatch(key); m != nil && strings.EqualFold(m[1], "routers") {
			routers = append(routers, m[2])
		} else if m != nil {
			services = append(services, m[2])
		}
	}
	if other := cmp.Or(n.Get("extends"), n.Get("label_file")); other != nil && routers != nil {
		other.Fail("may add labels that restrict access: import the output of docker compose config")
	}
	if services = importer.Unique(services); services == nil && routers != nil && lowestPort(n) != "" {
		services = []string{strings.ReplaceAll(n.Name, ".", "-")}
	}
	for _, name := range importer.Unique(routers) {
		router := dynamic.Get("http", "routers", name)
		switch {
		case router == nil: // Set has read the name as an item of a list, or as another router's name
			n.Fail("can't convert the router name %q: use only ASCII letters, digits, - and _", name)
		case router.Get("service") != nil:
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
			url = cmp.Or(server.Get("scheme").Text(), "http") + "://" + n.Name + ":" + cmp.Or(server.Get("port").Text(), lowestPort(n), "80")
			c.Note(n, "the destination is %s, which only resolves in the Compose network; to follow containers, see docs/operations/containers.md", url)
		}
		balancer.Set(n, fmt.Sprintf("servers[%d].url", servers[name]), url)
		servers[name]++
	}
}

var containerPort = regexp.MustCompile(`(?:^|:)(\d+)(?:/tcp)?$`)

// lowestPort returns the port that Traefik uses without a label, or "" if only the image knows it.
func lowestPort(container *source.Node) string {
	var ports []int
	for _, n := range slices.Concat(container.Get("expose").All(), container.Get("ports").All()) {
		if len(n.Peek()) > 0 {
			n = n.Get("target")
		}
		if m := containerPort.FindStringSubmatch(n.Text()); m != nil {
			port, _ := strconv.Atoi(m[1])
			ports = append(ports, port)
		}
	}
	if ports == nil {
		return ""
	}
	return strconv.Itoa(slices.Min(ports))
}

var composeVariable = regexp.MustCompile(`\$(?:\$|([A-Za-z_]\w*)|\{(\w+)(?::?-([^${}]*)|:?\?[^${}]*)?\}|\{)`)

// interpolate replaces $$ and variables, as Compose does.
func (c *converter) interpolate(n *source.Node, text string) string {
	return composeVariable.ReplaceAllStringFunc(text, func(variable string) string {
		m := composeVariable.FindStringSubmatch(variable)
		value := cmp.Or(c.Getenv(m[1]+m[2]), m[3])
		switch {
		case variable == "$$":
			return "$"
		case value == "" && !strings.HasSuffix(variable, "-}"):
			n.Fail("has a variable without a value: set it, write $$ for $, or import the output of docker compose config")
		case !n.Spend(len(value)):
			return ""
		}
		return value
	})
}
