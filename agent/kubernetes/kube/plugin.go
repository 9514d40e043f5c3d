package kube

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"grapevine/internal/base/userinput"
)

const (
	pluginTimeout = time.Minute
	renewBefore   = 10 * time.Second // a credential must still be valid when the request arrives
	pluginGroup   = "client.authentication.k8s.io"
)

// plugin is the exec section of a user: a program that prints credentials.
type plugin struct {
	APIVersion         string `yaml:"apiVersion"`
	Command            string
	Args               []string
	Env                []struct{ Name, Value string }
	InstallHint        string         `yaml:"installHint"`
	ProvideClusterInfo bool           `yaml:"provideClusterInfo"`
	InteractiveMode    string         `yaml:"interactiveMode"`
	Other              map[string]any `yaml:",inline"`
}

// issued is the status of an ExecCredential.
type issued struct {
	Token   string    `json:"token"`
	Cert    string    `json:"clientCertificateData"`
	Key     string    `json:"clientKeyData"`
	Expires time.Time `json:"expirationTimestamp"` // zero: when the API server rejects it
}

func (i *issued) isValid() bool {
	return i != nil && (i.Expires.IsZero() || time.Until(i.Expires) > renewBefore)
}

func (p *plugin) check() error {
	faults := []error{unsupported("exec", p.Other, "apiVersion, command, args, env, installHint, provideClusterInfo or interactiveMode")}
	if p.Command == "" {
		faults = append(faults, errors.New("exec: command is missing"))
	}
	if p.APIVersion != pluginGroup+"/v1" && p.APIVersion != pluginGroup+"/v1beta1" {
		faults = append(faults, fmt.Errorf("exec: apiVersion %q is not supported; use %s/v1", p.APIVersion, pluginGroup))
	}
	if p.InteractiveMode != "" && p.InteractiveMode != "Never" && p.InteractiveMode != "IfAvailable" {
		faults = append(faults, fmt.Errorf("exec: interactiveMode %q is not supported, because a node has no terminal; use Never", p.InteractiveMode))
	}
	return errors.Join(faults...)
}

func (p *plugin) run(ctx context.Context, c cluster, ca string) (*issued, error) {
	input, err := p.input(c, ca)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, pluginTimeout, fmt.Errorf("no result within %v", pluginTimeout))
	defer cancel()
	var stdout, stderr limitedBuffer
	var secrets []string
	cmd := exec.CommandContext(ctx, p.Command, p.Args...)
	cmd.Env = append(os.Environ(), "KUBERNETES_EXEC_INFO="+string(input))
	for _, v := range p.Env {
		cmd.Env, secrets = append(cmd.Env, v.Name+"="+v.Value), append(secrets, v.Value)
	}
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.WaitDelay = 5 * time.Second // a child of the plugin may keep the pipes open
	switch err := cmd.Run(); {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case stdout.full || stderr.full:
		return nil, fmt.Errorf("its output is %w", &userinput.TooLargeError{Limit: userinput.Credential})
	case err != nil && cmd.Process == nil:
		return nil, withDetail(err, redact(p.InstallHint))
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return nil, withDetail(err, redact(stderr.data.String(), secrets...))
	}
	var output struct {
		APIVersion, Kind string
		Status           issued
	}
	// The decoder's message may quote a credential.
	if json.Unmarshal(stdout.data.Bytes(), &output) != nil || output.Kind != "ExecCredential" || output.APIVersion != p.APIVersion {
		return nil, fmt.Errorf("its output is not an ExecCredential of %s in JSON", p.APIVersion)
	}
	if output.Status.Token == "" && output.Status.Cert == "" {
		return nil, errors.New("its output has neither a token nor a certificate")
	}
	return &output.Status, nil
}

func (p *plugin) input(c cluster, ca string) ([]byte, error) {
	spec := map[string]any{"interactive": false}
	if p.ProvideClusterInfo {
		info := map[string]any{
			"server": c.Server, "tls-server-name": c.ServerName, "certificate-authority-data": []byte(ca),
			"proxy-url": c.ProxyURL, "disable-compression": c.DisableCompression,
		}
		for _, e := range c.Extensions {
			if e.Name == pluginGroup+"/exec" {
				info["config"] = e.Extension
			}
		}
		spec["cluster"] = info
	}
	return json.Marshal(map[string]any{"apiVersion": p.APIVersion, "kind": "ExecCredential", "spec": spec})
}

type limitedBuffer struct {
	data bytes.Buffer
	full bool
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.data.Len()+len(p) > userinput.Credential {
		b.full = true
		return 0, bytes.ErrTooLarge
	}
	return b.data.Write(p)
}
