package agenttest_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/json"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

// All nodes serve a certificate that an operator has set, and its private key appears in no data directory, log
// or API response. A restarted node still serves the certificate.
func TestCertificateOnAllNodes(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := startHTTPS(t, 3)
	root := certstest.NewAuthority(t, "root")
	pair := root.Issue(t, "shop.example.com")
	value, err := json.Marshal(map[string]string{"cert": string(pair.CertPEM()), "key": string(pair.KeyPEM())})
	if err != nil {
		t.Fatal(err)
	}
	nodes[1].Set("gateway/certs/shop", string(value), "all")
	sessions := tls.NewLRUClientSessionCache(1)
	visit := func(n *agenttest.Node) tls.ConnectionState {
		t.Helper()
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{
			ServerName: "shop.example.com", RootCAs: root.Pool(), ClientSessionCache: sessions,
		}}}
		response, err := client.Get("https://" + n.Addresses()["https"] + "/alive")
		if err != nil {
			t.Fatalf("%s: %v", n.Config.Node, err)
		}
		defer response.Body.Close()
		return *response.TLS
	}
	if visit(nodes[0]).DidResume {
		t.Error("the first connection resumed a session")
	}
	for _, n := range nodes[1:] {
		if !visit(n).DidResume {
			t.Errorf("%s: the session of another node was not resumed", n.Config.Node)
		}
	}
	nodes[2].Stop()
	nodes[2] = nodes[2].Again()
	visit(nodes[2])

	raw, err := pair.Key.(*ecdsa.PrivateKey).Bytes()
	if err != nil {
		t.Fatal(err)
	}
	secrets := append(secretLines(pair.KeyPEM()), string(raw))
	for _, n := range nodes {
		for _, path := range []string{"/v1/kv?prefix=", "/v1/kv/gateway/certs/shop?detail=1", "/v1/kv/gateway/certs/shop", "/v1/status", "/v1/certs"} {
			var answer json.RawMessage
			n.MustCall(http.MethodGet, path, nil, &answer)
			if line := contained(answer, secrets); line != "" {
				t.Errorf("%s %s has the private key", n.Config.Node, path)
			}
		}
		if line := contained([]byte(n.Log()), secrets); line != "" {
			t.Errorf("the log of %s has the private key", n.Config.Node)
		}
		public := 0 // number of files with the public certificate; it shows that the search works
		err := filepath.WalkDir(n.Config.DataDir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			data, err := os.ReadFile(path)
			if contained(data, secretLines(pair.CertPEM())) != "" {
				public++
			}
			if contained(data, secrets) != "" {
				t.Errorf("%s has the private key", path)
			}
			return err
		})
		if err != nil || public == 0 {
			t.Errorf("%s: %d files have the certificate: %v", n.Config.Node, public, err)
		}
	}
}

// secretLines returns the lines of a key's PEM that no other key has.
func secretLines(key []byte) (lines []string) {
	for line := range strings.Lines(string(key)) {
		if line = strings.TrimSpace(line); !strings.HasPrefix(line, "-----") && len(line) > 20 {
			lines = append(lines, line)
		}
	}
	return lines[1:] // the first line begins with the algorithm, which other keys share
}

// contained returns the first of the texts that data contains, or "" if it contains none.
func contained(data []byte, texts []string) string {
	for _, text := range texts {
		if bytes.Contains(data, []byte(text)) {
			return text
		}
	}
	return ""
}
