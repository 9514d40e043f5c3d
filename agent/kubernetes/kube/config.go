package kube

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
	"grapevine/internal/base/yamltext"
)

const (
	accountDir    = "/var/run/secrets/kubernetes.io/serviceaccount"
	maxKubeconfig = 8 << 20
)

// ErrNotConfigured means that there is neither a kubeconfig nor a pod's service account.
var ErrNotConfigured = errors.New("no Kubernetes API server is configured: set KUBECONFIG, or run in a pod with a service account")

// Load returns a client for the current context of a kubeconfig. An empty path means the files in KUBECONFIG, or else the
// pod's service account, or else ErrNotConfigured. Load reads files, but starts no plugin and sends no request.
func Load(kubeconfigPath string) (*Client, error) {
	paths := []string{kubeconfigPath}
	if kubeconfigPath == "" {
		paths = filepath.SplitList(os.Getenv("KUBECONFIG"))
	}
	paths = slices.DeleteFunc(paths, func(p string) bool { return p == "" })
	if len(paths) == 0 {
		return loadAccount(accountDir)
	}
	var merged kubeconfig
	for _, path := range paths {
		if err := merged.addFile(path); err != nil {
			return nil, fmt.Errorf("kubeconfig: %w", err)
		}
	}
	client, err := merged.client()
	if err != nil {
		return nil, fmt.Errorf("kubeconfig %q: %w", paths, err)
	}
	return client, nil
}

// CredentialFiles returns the files from which Load("") and its client may read private keys and tokens. Some names may be empty.
func CredentialFiles() []string {
	files := filepath.SplitList(os.Getenv("KUBECONFIG"))
	var merged kubeconfig
	for _, path := range files {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
			_ = merged.addFile(path) // Load reports the error
		}
	}
	for _, u := range merged.Users {
		files = append(files, u.User.TokenFile, u.User.KeyFile)
	}
	return append(files, filepath.Join(accountDir, "token"))
}

func loadAccount(dir string) (*Client, error) {
	host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
	if host == "" {
		return nil, ErrNotConfigured
	}
	namespace, err := userinput.ReadFile(filepath.Join(dir, "namespace"), userinput.Credential)
	if err != nil {
		return nil, fmt.Errorf("the pod's service account is not mounted: %w; set automountServiceAccountToken, or KUBECONFIG", err)
	}
	client, err := newClient(
		cluster{Server: "https://" + net.JoinHostPort(host, port), CAFile: filepath.Join(dir, "ca.crt")},
		user{TokenFile: filepath.Join(dir, "token")}, userinput.SecretText(namespace))
	if err != nil {
		return nil, fmt.Errorf("the pod's service account: %w", err)
	}
	return client, nil
}

type kubeconfig struct {
	CurrentContext            string `yaml:"current-context"`
	Contexts, Clusters, Users []entry
}

// entry is a named context, cluster or user.
type entry struct {
	Name    string
	Context struct{ Cluster, User, Namespace string }
	Cluster cluster
	User    user
}

type cluster struct {
	Server             string
	ServerName         string `yaml:"tls-server-name"`
	CAFile             string `yaml:"certificate-authority"`
	CAData             string `yaml:"certificate-authority-data"`
	ProxyURL           string `yaml:"proxy-url"`
	DisableCompression bool   `yaml:"disable-compression"`
	Extensions         []struct {
		Name      string
		Extension any
	}
	Other map[string]any `yaml:",inline"`
}

type user struct {
	Token      string
	TokenFile  string `yaml:"tokenFile"`
	CertFile   string `yaml:"client-certificate"`
	CertData   string `yaml:"client-certificate-data"`
	KeyFile    string `yaml:"client-key"`
	KeyData    string `yaml:"client-key-data"`
	Exec       *plugin
	Extensions any            // notes of other tools
	Other      map[string]any `yaml:",inline"`
}

// addFile merges a file as kubectl does: the first definition of a name counts. Unlike with kubectl, a missing file is an
// error, because the other files may select another cluster.
func (k *kubeconfig) addFile(path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	data, err := userinput.ReadFile(path, maxKubeconfig)
	if err != nil {
		return err
	}
	file, err := parseKubeconfig(data, filepath.Dir(path))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	k.CurrentContext = cmp.Or(k.CurrentContext, file.CurrentContext)
	k.Contexts = append(k.Contexts, file.Contexts...)
	k.Clusters = append(k.Clusters, file.Clusters...)
	k.Users = append(k.Users, file.Users...)
	return nil
}

var lineNumber = regexp.MustCompile(`line \d+: `)

// parseKubeconfig makes the paths in the file relative to dir.
func parseKubeconfig(data []byte, dir string) (k kubeconfig, err error) {
	data = userinput.AsUTF8(data)
	if _, denseLine := userinput.CountValues(data); denseLine > 0 {
		return k, fmt.Errorf("line %d: %s", denseLine, userinput.TooDense)
	}
	if value := any(nil); json.Unmarshal(data, &value) == nil {
		data, _ = json.MarshalIndent(value, "", "") // without the escape \/, which the YAML parser rejects
	}
	var document yaml.Node
	err = cmp.Or(yaml.Unmarshal(data, &document), yamltext.CheckNames(&document))
	if err == nil {
		err = document.Decode(&k)
	}
	if err != nil {
		// The parser's message may quote a credential.
		return k, fmt.Errorf("%sinvalid YAML or JSON, a repeated field, or a value of the wrong type", lineNumber.FindString(err.Error()))
	}
	resolve := func(paths ...*string) {
		for _, path := range paths {
			if *path != "" && !filepath.IsAbs(*path) {
				*path = filepath.Join(dir, *path)
			}
		}
	}
	for i := range k.Clusters {
		resolve(&k.Clusters[i].Cluster.CAFile)
	}
	for i := range k.Users {
		u := &k.Users[i].User
		resolve(&u.TokenFile, &u.CertFile, &u.KeyFile)
		if u.Exec != nil && filepath.Base(u.Exec.Command) != u.Exec.Command { // a plain name is looked up in the PATH
			resolve(&u.Exec.Command)
		}
	}
	return k, nil
}

func (k *kubeconfig) client() (*Client, error) {
	if k.CurrentContext == "" {
		return nil, errors.New("current-context is not set; run kubectl config use-context")
	}
	current, err := find(k.Contexts, "context", k.CurrentContext)
	if err != nil {
		return nil, err
	}
	c, err := find(k.Clusters, "cluster", current.Context.Cluster)
	if err != nil {
		return nil, err
	}
	var u entry
	if current.Context.User != "" {
		if u, err = find(k.Users, "user", current.Context.User); err != nil {
			return nil, err
		}
	}
	client, err := newClient(c.Cluster, u.User, cmp.Or(current.Context.Namespace, "default"))
	if err != nil {
		return nil, fmt.Errorf("context %q: %w", k.CurrentContext, err)
	}
	return client, nil
}

func find(entries []entry, kind, name string) (entry, error) {
	i := slices.IndexFunc(entries, func(e entry) bool { return e.Name == name })
	if i < 0 {
		return entry{}, fmt.Errorf("%s %q is not defined", kind, name)
	}
	return entries[i], nil
}

// check returns all faults of the settings. It doesn't quote URLs, which may contain passwords.
func check(c cluster, u user) error {
	faults := []error{
		unsupported("cluster", c.Other, "server, certificate-authority, certificate-authority-data, tls-server-name or proxy-url"),
		unsupported("user", u.Other, "token, tokenFile, client-certificate with client-key, or exec"),
	}
	fail := func(condition bool, message string) {
		if condition {
			faults = append(faults, errors.New(message))
		}
	}
	server, err := url.Parse(c.Server)
	if err != nil || server.Scheme != "https" && server.Scheme != "http" || server.Hostname() == "" || server.User != nil || server.RawQuery+server.Fragment != "" {
		fail(true, "server is not a URL such as https://host:6443, without a password or a query")
	} else if server.Scheme == "http" {
		fail(u.Exec != nil || u.Token+u.TokenFile+u.CertFile+u.CertData+c.CAFile+c.CAData != "", "credentials and certificates need a server with https")
	}
	if c.ProxyURL != "" {
		proxy, err := url.Parse(c.ProxyURL)
		fail(err != nil || proxy.Hostname() == "" || !slices.Contains([]string{"http", "https", "socks5"}, proxy.Scheme), "proxy-url is not a URL with http, https or socks5")
	}
	fail(u.Token != "" && u.TokenFile != "" || u.Exec != nil && u.Token+u.TokenFile != "", "only one of token, tokenFile and exec may be set")
	if u.Exec != nil {
		faults = append(faults, u.Exec.check())
	}
	return errors.Join(faults...)
}

// unsupported rejects the fields that have a value. Some tools write all fields, with empty values.
func unsupported(where string, fields map[string]any, supported string) error {
	var faults []error
	for name, value := range xslices.ByKey(fields) {
		if !slices.Contains([]string{"<nil>", "", "false", "[]", "map[]"}, fmt.Sprint(value)) {
			faults = append(faults, fmt.Errorf("%s: %q is not supported; use %s", where, redact(name), supported))
		}
	}
	return errors.Join(faults...)
}

// readPEM returns the content of a field that is given either as a file or in base64.
func readPEM(field, file, data string) (string, error) {
	if file != "" && data != "" {
		return "", fmt.Errorf("only one of %s and %[1]s-data may be set", field)
	}
	if file == "" {
		content, err := base64.StdEncoding.DecodeString(data)
		if err != nil {
			return "", fmt.Errorf("%s-data: %w", field, err)
		}
		return string(content), nil
	}
	return readFile(field, file)
}

func readFile(field, file string) (string, error) {
	content, err := userinput.ReadFile(file, userinput.Credential)
	if err != nil {
		return "", fmt.Errorf("%s: %w", field, err)
	}
	text := userinput.SecretText(content)
	if text == "" {
		return "", fmt.Errorf("%s: %s is empty", field, file)
	}
	return text, nil
}
