package agent

import (
	"cmp"
	"fmt"

	"grapevine/gateway"
	"grapevine/gateway/analysis"
	"grapevine/gateway/certs"
	"grapevine/gateway/http1"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// parse parses static files as one configuration, and returns it with the settings that result. A start, a reload and
// Check all use it, so they reject the same mistakes.
func (c Config) parse(inputs []spec.Input) (*spec.File, settings, error) {
	file, err := spec.ParseFiles(inputs...)
	if err != nil {
		return nil, settings{}, exit(exitInvalid, err)
	}
	s, err := c.resolve(file)
	return file, s, err
}

// Check parses static files as an agent with these custom steps does at its start. It returns the configuration and the routing
// table that results from the files alone. It opens no listener and no data directory. The error is the one that would end the start.
func Check(steps []gateway.StepFactory, inputs ...spec.Input) (*spec.File, *gateway.Table, error) {
	file, settings, err := Config{}.parse(inputs)
	if err != nil {
		return nil, nil, err
	}
	store, err := kv.Open(kv.Options{})
	if err != nil {
		return nil, nil, err
	}
	defer store.Close()
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: file, Steps: steps})
	defer g.Close()
	if err := g.Load(); err != nil {
		return nil, nil, err
	}
	if settings.mayUseTLS() {
		if _, err := prepareCertificates(certs.NewWatcher(g.Certificates(), nil), nil, file); err != nil {
			return nil, nil, err
		}
	}
	return file, g.Table(), nil
}

// checkEnvironment checks the settings that no file can change.
func (c Config) checkEnvironment() error {
	return exit(exitUsage, cmp.Or(http1.CheckEnvironment(), checkDiscoveryDNS(c.DiscoveryDNS)))
}

// logIdleSettings warns of settings that are accepted, but have no effect.
func (a *Agent) logIdleSettings() {
	for _, notice := range a.config.Notices {
		a.logger.Warn("notice on the settings", "notice", notice)
	}
	switch admin := a.config.AdminCertificate; {
	case admin.Cert != "" && !a.settings.remote():
		a.logger.Warn("--admin-cert has no effect, because the API uses no TLS on loopback")
	case admin.Cert == "" && admin.Key != "":
		a.logger.Warn("--admin-key has no effect without --admin-cert")
	}
	if !a.settings.mayUseTLS() && len(a.file.Certificates) > 0 {
		a.logger.Warn("the configuration files list certificates, but the node has no HTTPS listener: set listeners.https, for example to :8443")
	}
}

// logClosedPaths logs a warning for each path that the files close on a host that a route names.
func (a *Agent) logClosedPaths() {
	if a.gateway == nil {
		return
	}
	table := a.gateway.Table()
	a.logOpened(analysis.ClosedByFiles(table.ChangeSince(table)))
}

// logNotices logs warnings about static files that are valid but probably not what the user meant.
func (a *Agent) logNotices(file *spec.File) {
	shown, more := file.Notices.First()
	for _, notice := range shown {
		a.logger.Warn("notice on the configuration", "notice", notice.Error())
	}
	if more > 0 {
		a.logger.Warn("more notices on the configuration", "count", more)
	}
	for _, path := range a.config.configPaths() {
		if !a.config.isDirectory(path) {
			continue
		}
		if files, others, err := DirectoryFiles(path); err == nil && len(files) == 0 {
			a.logger.Warn("configuration directory "+NoFiles, "directory", path, "others", fmt.Sprint(others))
		}
	}
}
