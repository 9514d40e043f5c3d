//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

// gateway is Grapevine. Correlation ids, forwarding headers and metrics are on, as by default.
func gateway(name, file string) peer {
	return peer{
		name: name, product: ourProduct, file: file, version: "version", configure: configureGateway, change: changeGateway, replace: replaceAnnounced,
		isFor: func(w work) bool { return name != controlName || (w.goal > 0 && !w.announced) },
	}
}

func configureGateway(s setup) ([]string, string, error) {
	settings, err := gatewaySettings(s)
	if err != nil {
		return nil, "", err
	}
	config, err := json.Marshal(settings)
	if err != nil {
		return nil, "", err
	}
	file, address := filepath.Join(s.dir, "gateway.json"), fmt.Sprintf("127.0.0.1:%d", s.port)
	args := []string{
		"run", "--config", file, "--data-dir", filepath.Join(s.dir, "data"),
		"--http", fmt.Sprintf("127.0.0.1:%d", s.plain()), "--admin", fmt.Sprintf("127.0.0.1:%d", s.admin),
		"--gossip", "127.0.0.1:0", // another agent may use the default port
	}
	if s.https() {
		args = append(args, "--https", address, "--cert", s.cert, "--key", s.cert)
	}
	if s.http3 {
		args = append(args, "--http3", address)
	}
	return args, string(config), os.WriteFile(file, config, 0o600)
}

// guardCount is the number of protected routes in a guarded work.
const guardCount = 20

func gatewaySettings(s setup) (object, error) {
	scheme, cluster, config, routes := "http", object{}, object{}, object{}
	settings := object{"clusters": object{"backend": cluster}, "routes": routes, "config": config}
	var route object // the last one gets the requests
	for _, prefix := range s.prefixes {
		route = object{"path": prefix + "{**rest}", "cluster": "backend"}
		routes[routeID(prefix)] = route
	}
	switch s.backend {
	case h2Backend:
		cluster["http2"] = "on"
	case httpsBackend:
		text, err := os.ReadFile(s.cert)
		if err != nil {
			return nil, err
		}
		cert, _, _ := strings.Cut(string(text), "-----BEGIN PRIVATE KEY")
		scheme, settings["secrets"], cluster["tls"] = "https", object{"ca": cert}, object{"ca": "secret:ca"}
	}
	destination := object{"address": fmt.Sprintf("%s://127.0.0.1:%d", scheme, s.upstream)}
	destinations := object{"one": destination}
	cluster["destinations"] = destinations
	for i := 1; s.balanced && i < instanceCount; i++ {
		destinations[fmt.Sprint("copy", i)] = destination
	}
	for i := 0; s.guarded && i < guardCount; i++ {
		routes[fmt.Sprint("guard", i)] = object{"path": fmt.Sprintf("/private%d/{**rest}", i), "cluster": "backend", "ipAllowList": []string{"10.0.0.0/8"}}
	}
	if s.announced {
		delete(cluster, "destinations")
		cluster["resilience"] = object{"circuitBreaker": object{"failureThreshold": 0.5}}
	}
	if s.logged() {
		config["logging"] = object{"access": object{"sample": 100}}
	}
	if s.limited() {
		settings["policies"], route["limits"] = object{"clients": object{"limit": highLimit}}, object{"rate": "clients"}
	}
	if s.features {
		route["cors"], route["compression"] = object{"origins": []string{origin}}, object{"algorithms": []string{"gzip"}}
	}
	if s.token {
		provider := object{"authority": s.issuer.URL, "audience": origin, "requireHttpsMetadata": false}
		config["auth"], route["requireAuth"] = object{"providers": object{"main": provider}}, true
	}
	if s.file {
		delete(route, "cluster")
		route["static"] = object{"directory": s.site}
	}
	if s.cache {
		route["cache"] = "on"
	}
	return settings, nil
}

func routeID(prefix string) string {
	return "r" + strings.TrimSuffix(strings.ReplaceAll(prefix, "/", "-"), "-")
}

// changeGateway writes the last route through the API, like an operator. The route is durable and live when the call
// returns.
func changeGateway(ctx context.Context, _ *process, s setup) error {
	added := s.prefixes[len(s.prefixes)-1]
	body := fmt.Sprintf(`{"path":%q,"cluster":"backend"}`, added+"{**rest}")
	return s.call(ctx, "PUT", "/v1/kv/gateway/routes/"+routeID(added), body, new(any))
}

// call calls the API of the measured node, and decodes the response into result.
func (s setup) call(ctx context.Context, method, path, body string, result any) error {
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", s.socket(0))
		},
	}}
	request, err := http.NewRequestWithContext(ctx, method, "http://agent"+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	said, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: status %d: %s", method, path, response.StatusCode, said)
	}
	return json.Unmarshal(said, result)
}
