package traefik

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer/compose"
	"grapevine/cli/internal/importer/source"
)

// ownSettings has the notice for each section that concerns Traefik's own process, and no request to a backend.
var ownSettings = map[string]string{
	"api":       "info: the gateway has its own API and dashboard, at the address in --admin",
	"log":       "info: the gateway has its own log; see gateway/config/logging",
	"accesslog": "to do: for an access log, set access in gateway/config/logging, such as {format: combined}",
	"metrics":   "to do: collect the gateway's own metrics, which have other names",
	"ping":      "to do: probe the gateway at /health/ready instead of /ping",
}

func (c *converter) noteOwnSettings(root *source.Node) {
	for name, text := range ownSettings {
		c.explain(root.Get(name), text)
	}
	root.Get("global").Skip()
	root.Get("providers", "providersThrottleDuration").Skip()
	root.Get("providers", "file").Skip()
	for _, provider := range containerProviders {
		n := root.Get("providers", provider)
		if c.fromLabels == nil {
			c.explain(n, "to do: if containers have labels for Traefik, give their Compose files too")
		}
		for _, name := range []string{"endpoint", "network", "watch", "swarmMode"} { // where Traefik finds the containers
			n.Get(name).Skip()
		}
	}
}

// explain is like Omit, for a value whose absence is no difference in behavior.
func (c *converter) explain(n *source.Node, text string) {
	if n != nil {
		n.Skip()
		c.Note(n, "%s", text)
	}
}

// noteUnused reports the definitions that no router refers to.
func (c *converter) noteUnused() {
	for _, d := range []definitions{c.middlewares, c.resolvers, c.tlsOptions, c.transports, c.entryPoints} {
		for _, n := range d.all {
			if !d.used[n] {
				c.explain(n, "info: not converted, because no converted router uses it")
			}
		}
	}
}

// configTarget matches the usual paths of Traefik's configuration in its container.
var configTarget = regexp.MustCompile(`\.(ya?ml|toml)$|^/etc/traefik$|/(dynamic|conf|rules)[^/]*$`)

// readsStaticFile reports whether a given file is Traefik's static one. It names the mounted files that are not given.
func (c *converter) readsStaticFile(traefik *compose.Service, flags []compose.Value, given []*source.Node) (reads bool) {
	for _, v := range traefik.Values["volumes"] {
		mounted, _ := filepath.Abs(v.Text)
		isGiven := false
		for _, root := range given {
			file, _ := filepath.Abs(root.Message("").File)
			below, _ := filepath.Rel(mounted, file)
			if filepath.IsLocal(below) {
				target := filepath.ToSlash(filepath.Join(v.Name, below))
				isGiven = true
				isNamed := func(f compose.Value) bool { return strings.EqualFold(f.Name, "configFile") && f.Text == target }
				reads = reads || slices.ContainsFunc(flags, isNamed) || staticFile.MatchString(target)
			}
		}
		if configTarget.MatchString(v.Name) && !isGiven {
			c.Note(v.At, "to do: if Traefik reads its configuration from %s, give that too", compose.Written(v.Text))
		}
	}
	return reads
}

var (
	staticSetting   = regexp.MustCompile(`(?i)^(entrypoints|core|serverstransport|providers\.(docker|swarm))\.`)
	resolverSetting = regexp.MustCompile(`(?i)^certificatesresolvers\.`)
	// argument matches a word of a command. An expression of constraints has spaces, and ends with its last bracket.
	argument     = regexp.MustCompile(`(?i)(?:\S*constraints=)?["']?(?:[!(][!( ]*)?Label(?:Regex)?\((?:[^-]|-[^-])*\)["']?|\S+`)
	traefikImage = regexp.MustCompile(`(^|/)traefik(:|@|$)`)
	imageOfV3    = regexp.MustCompile(`(^|/)traefik:v?3`)
	staticFile   = regexp.MustCompile(`^(/etc/traefik|/root/\.config)?/traefik\.(ya?ml|toml)$`) // where Traefik looks by itself
)

// staticSettings adds the settings of s to static, if s is Traefik. Like Traefik, it reads only one source.
func (c *converter) staticSettings(static *source.Node, s *compose.Service, loader *compose.Loader, given []*source.Node) {
	var flags, variables []compose.Value
	for _, v := range slices.Concat(s.Values["entrypoint"], s.Values["command"]) {
		words := argument.FindAllString(v.Text, -1)
		for i, word := range words {
			key, value, hasValue := strings.Cut(strings.Trim(word, `"'`), "=")
			if !hasValue && i+1 < len(words) && !strings.HasPrefix(words[i+1], "--") {
				value = words[i+1]
			}
			if name, ok := strings.CutPrefix(key, "--"); ok {
				flags = append(flags, compose.Value{At: v.At, Name: name, Text: cmp.Or(strings.Trim(value, `"'`), "true")})
			}
		}
	}
	isStatic := func(v compose.Value) bool {
		return staticSetting.MatchString(v.Name) || resolverSetting.MatchString(v.Name)
	}
	isTraefik := s.Name == "traefik" || slices.ContainsFunc(s.Values["image"], func(v compose.Value) bool { return traefikImage.MatchString(v.Text) })
	for _, v := range loader.Environment(s, isTraefik || slices.ContainsFunc(flags, isStatic)) {
		if name, ok := strings.CutPrefix(v.Name, "TRAEFIK_"); ok {
			variables = append(variables, compose.Value{At: v.At, Name: strings.ToLower(strings.ReplaceAll(name, "_", ".")), Text: v.Text})
		}
	}
	if !isTraefik && !slices.ContainsFunc(slices.Concat(flags, variables), isStatic) {
		return
	}
	readsFile := c.readsStaticFile(s, flags, given)
	var keys strings.Builder
	for i, v := range slices.Concat(flags, variables) {
		if !readsFile && (flags == nil || i < len(flags)) {
			keys.WriteString(" " + strings.ToLower(v.Name))
			c.staticSetting(static, v)
		} else if isStatic(v) {
			c.Note(v.At, "info: ignored, as in Traefik, which reads only the first of these: its static file, its arguments, its variables")
		}
	}
	c.isV3 = slices.ContainsFunc(s.Values["image"], func(v compose.Value) bool { return imageOfV3.MatchString(v.Text) })
	mountsConfig := slices.ContainsFunc(s.Values["volumes"], func(v compose.Value) bool { return configTarget.MatchString(v.Name) })
	c.readsNoFiles = !mountsConfig && strings.Contains(keys.String(), " providers.") && !strings.Contains(keys.String(), " providers.file")
	c.closeAll(s.Gaps) // its entry points can add middlewares to all routers
}

func (c *converter) staticSetting(static *source.Node, v compose.Value) {
	key := strings.ToLower(v.Name)
	section, _, _ := strings.Cut(key, ".")
	switch {
	case staticSetting.MatchString(key):
		static.Set(v.At, compose.Known(v.At, v.Name), compose.Known(v.At, v.Text))
	case resolverSetting.MatchString(key): // routes don't depend on its variables
		static.Set(v.At, compose.Written(v.Name), compose.Written(v.Text))
	case ownSettings[section] != "" && v.Text != "false":
		static.Set(v.At, section, "true")
	case key == "providers.file.filename", key == "providers.file.directory":
		c.Note(v.At, "to do: give the files that Traefik has at %s too, if you have not", compose.Written(v.Text))
	}
}
