package agenttest_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/agent/api"
)

// seedAuthority is an ACME server that validates nothing. Its certificates last 90 days from start.
type seedAuthority struct {
	key    ed25519.PrivateKey
	start  time.Time
	chains sync.Map // by the name of their order
}

func newSeedAuthority(t testing.TB) *seedAuthority {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return &seedAuthority{key: key, start: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)} // as fake time does
}

func (a *seedAuthority) serve(w http.ResponseWriter, r *http.Request) {
	base := "http://" + r.Host + "/acme/"
	step, order, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/acme/"), "/")
	w.Header().Set("Replay-Nonce", rand.Text())
	w.Header().Set("Content-Type", "application/json")
	var response object
	switch step {
	case "nonce":
		return
	case "directory":
		response = object{"newNonce": base + "nonce", "newAccount": base + "account", "newOrder": base + "order"}
	case "account":
		w.Header().Set("Location", base+"account")
		response = object{"status": "valid"}
	case "order":
		w.Header().Set("Location", base+"order")
		response = object{"status": "ready", "finalize": base + "finalize/" + rand.Text()}
	case "finalize":
		if err := a.issue(order, r); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		response = object{"status": "valid", "certificate": base + "chain/" + order}
	case "chain":
		chain, _ := a.chains.LoadAndDelete(order)
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		fmt.Fprintf(w, "%s", chain)
		return
	}
	fmt.Fprint(w, encode(response))
}

func (a *seedAuthority) issue(order string, r *http.Request) error {
	var signed struct{ Payload string }
	var payload struct{ CSR string }
	if err := json.NewDecoder(r.Body).Decode(&signed); err != nil {
		return err
	}
	text, _ := base64.RawURLEncoding.DecodeString(signed.Payload)
	_ = json.Unmarshal(text, &payload) // these errors make the request invalid
	der, _ := base64.RawURLEncoding.DecodeString(payload.CSR)
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return err
	}
	leaf := &x509.Certificate{DNSNames: request.DNSNames, NotBefore: a.start.Add(-time.Hour), NotAfter: a.start.AddDate(0, 0, 90)}
	der, err = x509.CreateCertificate(rand.Reader, leaf, &x509.Certificate{SubjectKeyId: []byte{1}}, request.PublicKey, a.key)
	a.chains.Store(order, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	return err
}

func (r *seedRun) useAuthority() {
	first := r.nodes[0]
	first.MustSet("gateway/config/tenancy", `{"resolvers":["host"]}`)
	first.MustSet("gateway/config/acme", encode(object{"hosts": []string{"tenants"}, "directory": r.origin.URL + "/acme/directory", "checkHosts": false}))
	first.MustSet("gateway/tenants/first", `{"hosts":["first.example.com"]}`)
	r.hosts = []string{"first.example.com"}
}

func (r *seedRun) addHost() { r.addHostThrough(r.client()) }

// addHostThrough writes a tenant, whose host needs a certificate.
func (r *seedRun) addHostThrough(n *seedNode) {
	name := r.newName()
	host := name + ".example.com"
	txn := api.Txn{Then: []api.Op{{Put: &api.PutOp{Key: "gateway/tenants/" + name, Value: []byte(encode(object{"hosts": []string{host}}))}}}}
	r.call(n, http.MethodPost, "/v1/txn?timeout=10s", txn, func(response adminResponse) {
		if response.acknowledged() {
			r.acknowledge(response)
			r.hosts = append(r.hosts, host)
		}
	})
}

func (r *seedRun) hasAllCertificates(n *seedNode) bool {
	for _, host := range r.hosts {
		if len(n.Gateway.Certificates().Valid("https", host)) == 0 {
			return false
		}
	}
	return true
}
