package nodecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent"
	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

var Proxy = command.Command{
	Name: "proxy", Usage: "forward all requests to a service, without a configuration file", ArgsUsage: "ADDRESS BACKEND [BACKEND...]",
	Description: "ADDRESS is where clients connect, for example :8080, or 127.0.0.1:8080 for this host only. BACKEND is the service:\n" +
		"http://127.0.0.1:3000, or :3000 for short, or unix:///run/app.sock. Several backends take turns. Nothing is stored,\n" +
		"and there is no API: \"agent init\" is the next step for more than this.",
	Flags: []command.Flag{
		{Name: "https", Usage: "also listen on `ADDRESS` for HTTPS requests; needs --cert"},
		{Name: "cert", Repeated: true, Usage: "certificate `FILE` for --https, with its intermediate certificates, or a directory of certificates and keys; may be repeated"},
		{Name: "key", Repeated: true, Usage: "private key `FILE`, unless --cert contains the key; one for each --cert, in the same order"},
		{Name: "password-file", Usage: "read the password of encrypted keys and PKCS#12 files from `FILE`"},
		{Name: "change-host", Usage: "send the backend's host name instead of the client's; websites on the internet need it"},
	},
	RunAlone: runProxy,
}

func runProxy(p *command.Program, c *urfave.Context) error {
	backends, err := readBackends(c.Args().Tail())
	if err != nil {
		return err
	}
	config, err := proxyConfig(c, backends)
	if err != nil {
		return err
	}
	if !command.IsTerminal(p.Stderr) || c.Bool("quiet") {
		return runAgent(p, c, config)
	}
	// Only log problems, because the functions below print the normal events.
	config.Static = append(config.Static, spec.Input{Name: "log.json", Data: []byte(`{"config": {"logging": {"level": "warn"}}}`)})
	ctx, stop := context.WithCancel(c.Context)
	var check sync.WaitGroup
	defer check.Wait()
	defer stop()
	config.Started = func(addresses map[string]string) {
		sayProxy(p, addresses, backends)
		check.Go(func() { checkBackends(ctx, p, backends) })
	}
	defer context.AfterFunc(c.Context, func() {
		fmt.Fprintln(p.Stderr, "stopping when all requests are complete; Ctrl-C again ends them")
	})()
	return runAgent(p, c, config)
}

// readBackends parses the addresses of services. The scheme http and the host 127.0.0.1 can be left out.
func readBackends(words []string) (backends []spec.Address, err error) {
	for _, word := range words {
		if _, err := strconv.ParseUint(word, 10, 16); err == nil {
			return nil, command.UsageError("BACKEND %q: is only a port: write :%s", word, word)
		}
		long := word
		if strings.HasPrefix(long, ":") {
			long = "127.0.0.1" + long
		}
		if strings.HasPrefix(long, "/") {
			return nil, command.UsageError("BACKEND %q: is only a path: for a unix socket, write unix://%s", word, word)
		}
		if !strings.Contains(long, "://") && !strings.HasPrefix(long, "unix:/") {
			long = "http://" + long
		}
		var backend spec.Address
		if err := backend.UnmarshalText([]byte(long)); err != nil {
			return nil, command.UsageError("BACKEND %q: %v", word, err)
		}
		backends = append(backends, backend)
	}
	return backends, nil
}

// proxyConfig returns the configuration of an agent that forwards all requests.
func proxyConfig(c *urfave.Context, backends []spec.Address) (config agent.Config, err error) {
	config = agent.Config{ProxyOnly: true, HTTP: c.Args().First(), HTTPS: c.String("https")}
	if err := new(spec.ListenAddress).UnmarshalText([]byte(config.HTTP)); err != nil {
		return config, command.UsageError("ADDRESS %q: %v", config.HTTP, err)
	}
	if config.Certificates, err = certificateLocations(c.StringSlice("cert"), c.StringSlice("key"), c.String("password-file")); err != nil {
		return config, err
	}
	if c.String("password-file") != "" && config.Certificates == nil {
		return config, command.UsageError("--password-file needs --cert")
	}
	if config.HTTPS != "" && config.Certificates == nil {
		return config, command.UsageError("--https needs a certificate: add --cert")
	}
	// No spelling of a path can bypass another route, because there is none.
	route := map[string]any{"path": "/{**path}", "backends": backends, "pathPolicy": spec.PathPolicy{
		Allow: []string{"backslash", "control", "climb", "pathParameter", "encodedSlash", "encodedDelimiter"},
		Keep:  []string{"emptySegment", "dotSegment"},
	}}
	if c.Bool("change-host") {
		host := hostOf(backends[0])
		if slices.ContainsFunc(backends, func(b spec.Address) bool { return hostOf(b) != host }) {
			return config, command.UsageError("--change-host needs backends with the same host")
		}
		route["transforms"] = map[string]any{"request": map[string]any{"set": map[string]string{"Host": host}}}
	}
	none := []string{}
	static, err := json.Marshal(map[string]any{
		"routes": map[string]any{"proxy": route},
		// The gateway normally answers health probes itself. With these settings, it forwards them to the service.
		"config": map[string]any{"ready": map[string]any{"paths": map[string]any{"live": none, "ready": none, "startup": none}}},
	})
	config.Static = []spec.Input{{Name: "proxy.json", Data: static}}
	return config, err
}

// hostOf returns the Host header by which a backend knows itself.
func hostOf(backend spec.Address) string { return cmp.Or(backend.URL().Host, spec.SocketHost) }

func sayProxy(p *command.Program, addresses map[string]string, backends []spec.Address) {
	names := xslices.Strings(backends)
	for _, scheme := range []string{"http", "https"} {
		if address := addresses[scheme]; address != "" {
			fmt.Fprintf(p.Stderr, "%s://%s forwards to %s\n", scheme, browsable(address), strings.Join(names, ", "))
		}
	}
	fmt.Fprintln(p.Stderr, "press Ctrl-C to stop")
}

// browsable returns the address that a browser on this host can use for a listener. If the listener accepts connections
// on all addresses, the host is localhost.
func browsable(address string) string {
	listener, err := netip.ParseAddrPort(address)
	if err != nil || !listener.Addr().IsUnspecified() {
		return address
	}
	return fmt.Sprintf("localhost:%d", listener.Port())
}
