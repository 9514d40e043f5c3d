// Package traefik converts the dynamic configuration of Traefik v2 and v3, from files and from the labels in Compose files.
package traefik

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/compose"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// Options are the inputs of Convert other than files.
type Options struct {
	// EntryPoints are the entry points that the gateway's listeners replace. Routers that have only other entry points
	// are left out. Default: DefaultEntryPoints, and other entry points become named listeners.
	EntryPoints []string
	// Getenv returns the values for {{env "NAME"}}, and for ${NAME} in Compose files, where they take precedence over
	// .env. It must not be nil.
	Getenv func(name string) string
}

// DefaultEntryPoints returns the usual names of public entry points.
func DefaultEntryPoints() []string { return []string{"web", "websecure", "http", "https"} }

type converter struct {
	*importer.Builder
	Options
	reader source.Reader

	routers, services, middlewares, transports, tlsOptions, entryPoints, resolvers definitions

	defaultSyntax    string
	defaultTransport *source.Node
	defaultRule      *source.Node            // of a provider for containers
	defaultHosts     map[*source.Node]string // by router of a container: the host in Traefik's own default rule
	orders           []order
	usesTLS          bool                  // on the default listeners
	endsTLS          bool                  // on any entry point
	trustsProxy      bool                  // a named listener does, so it can get HTTPS requests without TLS
	isV3             bool                  // Traefik's image has that version
	readsNoFiles     bool                  // Traefik's command selects providers, and file is not among them
	constraints      alternatives          // nil selects all containers
	placeholders     map[*source.Node]bool // services that a container only has because Traefik wants a port
	routes           []*route
	named            map[string]*namedEntryPoint    // by Traefik's name
	backends         map[*source.Node]*backend      // by service
	policies         map[[2]*source.Node]spec.Name  // by router and middleware
	fromLabels       map[*source.Node]bool          // values of the provider docker
	gaps             map[*source.Node]compose.Value // why a router or a middleware may be incomplete; for nil, why all may be
	checked          []*source.Node                 // values whose unread fields have closed routes
}

// Convert converts files that may refer to each other. One of them may be the static configuration, whose entry points
// can add middlewares and TLS to routers. Files that Compose would load too are read from the disk, relative to the names
// of the inputs. inputs must not be empty. The error is of type spec.Faults.
func Convert(inputs []spec.Input, o Options) (*importer.Result, error) {
	c := &converter{Builder: importer.NewBuilder(), Options: o, backends: map[*source.Node]*backend{}}
	if len(c.EntryPoints) == 0 {
		c.EntryPoints = DefaultEntryPoints()
	}
	c.reader.Expand = c.expand
	roots, err := c.reader.Read(inputs)
	if err != nil {
		return nil, err
	}
	for _, root := range roots {
		c.collect(root, "file")
	}
	for _, root := range c.compose(roots) {
		c.markLabels(root)
		c.collect(root, "docker")
		roots = append(roots, root)
	}
	if len(c.routers.all)+len(c.services.all) == 0 {
		for _, m := range c.Finish().Notices { // they name the files that are missing
			c.reader.Fail(m)
		}
		roots[0].Fail("has neither http.routers nor http.services: give all files of Traefik's dynamic configuration together, or a Compose file with its labels; an override file can remove them, or set traefik.enable=false")
		return nil, c.reader.Err()
	}
	for n := range source.WithinLimits(c.services.all) {
		if !c.placeholders[n] {
			c.backend(n)
		}
	}
	if len(o.EntryPoints) == 0 {
		c.addListeners()
	}
	c.noteAddresses()
	c.convertRouters()
	certificates := c.certificates(roots)
	c.convertResolvers(certificates)
	for _, n := range c.checked {
		n.Skip()
	}
	for n := range c.placeholders {
		if !c.services.used[n] {
			n.Skip()
		}
	}
	c.noteUnused()
	for _, root := range roots {
		c.noteOwnSettings(root)
	}
	result := c.Finish(roots...)
	result.Certificates = certificates
	return result, c.reader.Err()
}

func (c *converter) collect(root *source.Node, provider string) {
	c.routers.add(root.Get("http", "routers"), provider)
	c.services.add(root.Get("http", "services"), provider)
	c.middlewares.add(root.Get("http", "middlewares"), provider)
	c.transports.add(root.Get("http", "serversTransports"), provider)
	c.tlsOptions.add(root.Get("tls", "options"), provider)
	c.entryPoints.add(root.Get("entryPoints"), noProvider)
	c.resolvers.add(root.Get("certificatesResolvers"), noProvider)
	c.defaultTransport = cmp.Or(root.Get("serversTransport"), c.defaultTransport)
	c.defaultSyntax = cmp.Or(root.Get("core", "defaultRuleSyntax").Text(), c.defaultSyntax)
	c.Omit(root.Get("tcp"), "the gateway forwards only HTTP")
	c.Omit(root.Get("udp"), "the gateway forwards only HTTP")
}

var envAction = regexp.MustCompile("\\{\\{\\s*env\\s+[\"`](\\w+)[\"`]\\s*(?:\\|\\s*default\\s+[\"`]([^\"`]*)[\"`]\\s*)?\\}\\}")

// expand replaces {{env "NAME"}}. It refuses all other actions of Go templates, except in comments.
func (c *converter) expand(file, text string) string {
	if isCompose.MatchString(text) {
		return text
	}
	lines, size := strings.Split(text, "\n"), len(text)
	for i, line := range lines {
		if strings.HasPrefix(strings.TrimSpace(line), "#") && !controlAction.MatchString(line) {
			continue
		}
		if strings.HasPrefix(strings.TrimSpace(line), "defaultRule") { // Traefik expands this template for each container
			continue
		}
		fail := func(problem string) { c.reader.Fail(source.Message{File: file, Line: i + 1, Text: problem}) }
		if strings.Contains(envAction.ReplaceAllString(line, ""), "{{") {
			fail(`only {{env "NAME"}} of Go templates is supported: replace the template with its result`)
		}
		lines[i] = envAction.ReplaceAllStringFunc(line, func(action string) string {
			parts := envAction.FindStringSubmatch(action)
			value := cmp.Or(c.Getenv(parts[1]), parts[2])
			if value == "" || strings.Contains(value, "\n") {
				fail("set the environment variable " + parts[1] + " to the value that it has for Traefik, on one line")
			}
			if size += len(value); size > userinput.ConfigFile {
				return ""
			}
			return value
		})
		if size > userinput.ConfigFile {
			fail("with the values of its variables, the file is larger than the limit of " + userinput.Size(userinput.ConfigFile))
			break
		}
	}
	return strings.Join(lines, "\n")
}

// controlAction matches actions that affect the following lines even if they are in a comment.
var controlAction = regexp.MustCompile(`\{\{-?\s*(if|range|with|define|block)\b`)

// duration parses a duration. A number without a unit means seconds.
func duration(n *source.Node, absent time.Duration) spec.Duration {
	text := n.Text()
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	d, err := time.ParseDuration(cmp.Or(text, "0"))
	if err != nil {
		n.Fail("%q is not a duration such as 10s", n.Text())
	}
	return spec.Duration(cmp.Or(max(d, 0), absent))
}
