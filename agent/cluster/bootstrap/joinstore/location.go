// Package joinstore keeps what new nodes need to join in a place that an orchestrator shares: the secret of the voters, and a
// short-lived token for edges. So manifests contain no credentials. docs/design/cluster.md gives the reasons.
package joinstore

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"grapevine/agent/kubernetes/kube"
	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/userinput"
)

// Location is file:PATH, or kubernetes:NAME for a Secret in the node's namespace.
type Location string

// secretName is a DNS subdomain, as Kubernetes requires.
var secretName = regexp.MustCompile(`^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$`)

// Check returns an error unless p has one of the two forms. The error omits p, which may be a misplaced secret.
func (p Location) Check() error {
	if kind, name, _ := strings.Cut(string(p), ":"); kind == "file" && name != "" || kind == "kubernetes" && secretName.MatchString(name) {
		return nil
	}
	return errors.New("must be file:PATH, or kubernetes:NAME with the name of a Secret")
}

// change returns the value that shall be stored, given the present one, which is empty if there is none.
type change func(present string) (string, error)

// errRace means that another node has written first.
var errRace = errors.New("other nodes keep changing it")

// maxAttempts limits the reads of one update. After a lost race, the next read normally finds a usable value.
const maxAttempts = 5

// update stores the result of next unless it is unchanged, and returns it. key names the value within a Secret. Of the nodes
// that find no value, only one stores its own.
func (p Location) update(ctx context.Context, key string, next change) (value string, err error) {
	kind, name, _ := strings.Cut(string(p), ":")
	for range maxAttempts {
		if kind == "file" {
			value, err = updateFile(name, next)
		} else {
			value, err = updateSecret(ctx, name, key, next)
		}
		if !errors.Is(err, errRace) {
			break
		}
	}
	return value, err
}

func updateFile(path string, next change) (string, error) {
	text, err := userinput.ReadFile(path, userinput.Credential)
	present, absent := userinput.SecretText(text), errors.Is(err, fs.ErrNotExist)
	switch {
	case err != nil && !absent:
		return "", err
	case err == nil && present == "":
		return "", errors.New("the file is empty; delete it")
	}
	value, err := next(present)
	if err != nil || value == present {
		return value, err
	}
	// The file appears complete, and the random name keeps nodes that write at the same time apart.
	draft := path + "." + rand.Text()
	defer os.Remove(draft)
	if err := diskwatch.WriteFile(draft, []byte(value+"\n")); err != nil {
		return "", fmt.Errorf("the directory must exist and be writable: %w", withoutPath(err))
	}
	publish := os.Rename
	if absent {
		publish = os.Link // fails if the file exists by now
	}
	if err := publish(draft, path); errors.Is(err, fs.ErrExist) {
		return "", errRace
	} else if err != nil {
		return "", withoutPath(err)
	}
	return value, diskwatch.SyncFolder(filepath.Dir(path))
}

// withoutPath removes the name of a draft, which would make each error a different one.
func withoutPath(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// updateSecret never creates the Secret: with that permission, a node could obtain the token of any service account.
func updateSecret(ctx context.Context, name, key string, next change) (string, error) {
	client, err := kube.Load("")
	if err != nil {
		return "", err
	}
	defer client.Close()
	path := "/api/v1/namespaces/" + client.Namespace() + "/secrets/" + name
	var secret map[string]any // has all fields, so that the update keeps them
	if err := client.Do(ctx, http.MethodGet, path, nil, &secret); err != nil {
		return "", advise(err)
	}
	data, _ := secret["data"].(map[string]any)
	encoded, _ := data[key].(string)
	text, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || secret == nil {
		return "", errors.New("the API server's response is not a Secret")
	}
	present := userinput.SecretText(text)
	value, err := next(present)
	if err != nil || value == present {
		return value, err
	}
	secret["stringData"] = map[string]string{key: value}
	return value, advise(client.Do(ctx, http.MethodPut, path, secret, nil)) // the resourceVersion makes it conditional
}

func advise(err error) error {
	switch kube.StatusCode(err) {
	case http.StatusConflict:
		return errRace
	case http.StatusNotFound:
		return fmt.Errorf("%w; create the Secret without data", err)
	case http.StatusForbidden:
		return fmt.Errorf("%w; the node needs get and update for this Secret", err)
	}
	return err
}
