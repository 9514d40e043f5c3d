package bootstrap

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"grapevine/agent/nodeauth"
)

// Path is served on gv-join/1. The bodies are envelopes with a request and a response.
const Path = "/cluster/bootstrap"

const (
	// askTime is the time limit of a lookup, and of a request.
	askTime = 3 * time.Second
	// maxRequest is the maximum size of a request's body, in bytes.
	maxRequest = 4 << 10
	// Limits of a secret, in bytes. Anyone who gets a request can guess the secret offline.
	leastSecret, maxSecret = 32, 1024
)

// CheckSecret returns an error for a text that can't be the secret. The error contains no part of it.
func CheckSecret(secret string) error {
	const how = "openssl rand -hex 32 prints one"
	switch {
	case strings.HasPrefix(secret, nodeauth.TokenPrefix):
		return errors.New("is a join token, which needs no --bootstrap-expect; new nodes need a random secret, and " + how)
	case len(secret) < leastSecret || len(secret) > maxSecret:
		return fmt.Errorf("has %d characters, but a secret has %d to %d; %s", len(secret), leastSecret, maxSecret, how)
	}
	return nil
}

// keys are derived from the secret.
type keys struct {
	request, response []byte
	join              nodeauth.Secret // is sent only to a member that has proved that it knows the secret
}

func keysOf(secret string) keys {
	key := func(use string) []byte { return sign([]byte(secret), []byte("grapevine bootstrap "+use)) }
	return keys{key("question"), key("answer"), nodeauth.Secret(key("join"))}
}

func sign(key, data []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(data)
	return mac.Sum(nil)
}

// envelope is a message in JSON with its HMAC-SHA256. New nodes have no certificates that could authenticate it.
type envelope struct {
	Body []byte `json:"body"`
	MAC  []byte `json:"mac"`
}

func seal(key []byte, message any) envelope {
	body, err := json.Marshal(message)
	if err != nil {
		panic(err) // the messages have no field that can fail
	}
	return envelope{body, sign(key, body)}
}

var errOtherSecret = &nodeauth.Refusal{Reason: nodeauth.ReasonUnknown, Message: "it has another secret"}

func (e envelope) open(key []byte, message any) error {
	if !hmac.Equal(e.MAC, sign(key, e.Body)) {
		return errOtherSecret
	}
	return json.Unmarshal(e.Body, message)
}

type request struct {
	Nonce string `json:"nonce"`
	From  node   `json:"from"`
	// Promise asks the node not to found a cluster, and to let no node except From found one.
	Promise bool `json:"promise,omitempty"`
}

type response struct {
	Nonce  string `json:"nonce"` // of the request
	Node   node   `json:"node"`
	Expect int    `json:"expect"`
	// Cluster and CA are zero unless the node is a member.
	Cluster  nodeauth.ClusterID   `json:"cluster,omitzero"`
	CA       nodeauth.Fingerprint `json:"ca,omitzero"`
	Trying   bool                 `json:"trying,omitempty"`   // the node is collecting promises
	Promised bool                 `json:"promised,omitempty"` // it has made the requested promise

	asked string // the address that responded
}

func (a response) isMember() bool { return a.CA != nodeauth.Fingerprint{} }

// ask sends a request to the node at an address.
func (b *Bootstrap) ask(ctx context.Context, address string, promise bool) (a response, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	conn, err := b.o.Dial(ctx, address)
	if err != nil {
		return a, err
	}
	q := request{Nonce: rand.Text(), From: b.self, Promise: promise}
	var sealed envelope
	err = nodeauth.AskUnverified(ctx, conn, b.o.Insecure, Path, seal(b.keys.request, q), &sealed)
	if errors.Is(err, nodeauth.ErrNotServed) {
		return a, errors.New("it runs without --bootstrap-expect, or without the secret")
	}
	if err == nil {
		err = sealed.open(b.keys.response, &a)
	}
	if err == nil && a.Nonce != q.Nonce {
		err = errors.New("its response is for another request")
	}
	a.asked = address
	return a, err
}

// ServeHTTP responds to a POST of Path.
func (b *Bootstrap) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var sealed envelope
	var q request
	var body any = errOtherSecret
	status := http.StatusForbidden
	if json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&sealed) == nil && sealed.open(b.keys.request, &q) == nil {
		a, err := b.respond(q)
		if err != nil {
			b.report("can't store a promise: " + err.Error())
			a.Promised = false
		}
		a.Nonce = q.Nonce
		body, status = seal(b.keys.response, a), http.StatusOK
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the peer is gone, and will ask again
}
