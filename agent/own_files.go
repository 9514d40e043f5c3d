package agent

import (
	"os"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kube"
	"grapevine/gateway/files/protected"
	"grapevine/gateway/spec"
)

// environmentFile has the variables of the packaged service, such as its join token.
const environmentFile = "/etc/default/grapevine"

// credentialVariables name files with keys and tokens. systemd sets CREDENTIALS_DIRECTORY.
var credentialVariables = []string{"AGENT_API_TOKEN_FILE", "CONSUL_HTTP_TOKEN_FILE", "CONSUL_CLIENT_KEY", "CREDENTIALS_DIRECTORY"}

// ownPaths returns the paths with the node's data, access log, configuration, private keys and tokens. Unused ones have no name.
func (c Config) ownPaths(file *spec.File) (paths []protected.Path) {
	add := func(kind protected.Kind, names ...string) {
		for _, name := range names {
			paths = append(paths, protected.Path{Name: name, Kind: kind})
		}
	}
	add(protected.All, c.dataDir(), c.AccessLogFile, environmentFile)
	add(protected.Configuration, c.configPaths()...)
	add(protected.All, c.credentialFiles()...)
	for _, l := range append(slices.Clip(c.Certificates), c.AdminCertificate) {
		add(protected.All, l.Key, l.PasswordFile)
		add(protected.Keys, l.Cert, l.Directory)
	}
	for _, l := range file.Certificates {
		add(protected.All, l.Key, l.PasswordFile)
		add(protected.Keys, l.Cert, l.Directory)
	}
	return paths
}

// credentialFiles returns the files that give access to the cluster and to other systems.
func (c Config) credentialFiles() []string {
	names := append(kube.CredentialFiles(), c.TokenFile)
	for _, place := range []string{c.KeepSecret, c.KeepEdgeToken} {
		if name, isFile := strings.CutPrefix(place, "file:"); isFile {
			names = append(names, name)
		}
	}
	for _, variable := range credentialVariables {
		names = append(names, os.Getenv(variable))
	}
	return names
}
