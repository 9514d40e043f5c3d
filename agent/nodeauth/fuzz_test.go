package nodeauth_test

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"grapevine/agent/nodeauth"
)

func FuzzToken(f *testing.F) {
	token, _ := newToken(f, nodeauth.TokenOptions{Role: nodeauth.Voter, Seeds: []string{"10.0.0.1:7946", "[::1]:1"}})
	f.Add(token.Encode())
	f.Add("gvt1.")
	f.Add("gvt1.AAAA")
	f.Fuzz(func(t *testing.T, s string) {
		token, err := nodeauth.ParseToken(s)
		if err != nil {
			return
		}
		if got := token.Encode(); got != strings.TrimSpace(s) {
			t.Errorf("%q is decoded as %q", s, got)
		}
	})
}

// FuzzTokenBody tests token bodies with a valid checksum.
func FuzzTokenBody(f *testing.F) {
	f.Add([]byte{1, 0, 0, 0, 0, 0, 0, 0, 9}, []byte{1, 3, 'a', ':', '1'})
	f.Add([]byte{1, 0x7f, 0, 0, 0, 0, 0, 0, 9}, []byte{1, 3, 'a', ':', '1'})
	f.Fuzz(func(t *testing.T, front, seeds []byte) {
		text := nodeauth.EncodeTokenBody(front, seeds)
		token, err := nodeauth.ParseToken(text)
		if err != nil {
			return
		}
		if token.Encode() != text {
			t.Errorf("%q is decoded as %q", text, token.Encode())
		}
	})
}

func FuzzTokenRecord(f *testing.F) {
	_, record := newToken(f, nodeauth.TokenOptions{Role: nodeauth.Edge, Uses: 2, Seeds: []string{"a:1"}})
	used, _, err := record.UseBy(nodeID(3), nodeauth.PublicKey{1}, time.Now())
	if err != nil {
		f.Fatal(err)
	}
	f.Add(record.ID, record.Encode())
	f.Add(used.ID, used.Encode())
	f.Fuzz(func(t *testing.T, id string, value []byte) {
		record, err := nodeauth.DecodeTokenRecord(id, value)
		if err != nil {
			return
		}
		again, err := nodeauth.DecodeTokenRecord(record.ID, record.Encode())
		if err != nil || !reflect.DeepEqual(again, record) && len(record.UsedBy) > 0 {
			t.Errorf("%+v is decoded as %+v, %v", record, again, err)
		}
		record.UseBy(nodeID(4), nodeauth.PublicKey{2}, time.Now())
	})
}

func FuzzFile(f *testing.F) {
	path := filepath.Join(f.TempDir(), "identity.pem")
	o := nodeauth.Options{Path: path, Node: nodeID(1)}
	if _, err := nodeauth.Bootstrap(o); err != nil {
		f.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add(data[:200])
	f.Fuzz(func(t *testing.T, data []byte) {
		again, encoded, err := nodeauth.Recode(data)
		if err != nil {
			return
		}
		if _, twice, err := nodeauth.Recode(encoded); err != nil || !bytes.Equal(twice, encoded) {
			t.Errorf("%v: %q is decoded as %q, %v", again, encoded, twice, err)
		}
	})
}

// FuzzCertificate parses certificates as a handshake does before it has verified them.
func FuzzCertificate(f *testing.F) {
	id, err := nodeauth.Bootstrap(nodeauth.Options{Node: nodeID(1)})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(id.Cluster().Certificate())
	f.Add(nodeauth.Leaf(id))
	f.Fuzz(func(t *testing.T, der []byte) {
		if cluster, err := nodeauth.ParseCluster(der); err == nil && cluster.Fingerprint() != id.Cluster().Fingerprint() && cluster.ID() == id.Cluster().ID() {
			t.Error("another CA for this cluster")
		}
		if _, err := nodeauth.Inspect(der); err == nil {
			return
		}
	})
}

func FuzzJoinRequest(f *testing.F) {
	id, err := nodeauth.Bootstrap(nodeauth.Options{Node: nodeID(1)})
	if err != nil {
		f.Fatal(err)
	}
	token, record, err := id.Cluster().NewToken(nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{"a:1"}})
	if err != nil {
		f.Fatal(err)
	}
	good, err := json.Marshal(requestOf(f, 2, token, nodeauth.Edge))
	if err != nil {
		f.Fatal(err)
	}
	for _, path := range []string{nodeauth.JoinPath, nodeauth.VotersPath, nodeauth.RenewPath} {
		f.Add(path, good)
		f.Add(path, []byte(`{"token":"`+record.ID+`"}`))
	}
	known := func(id string) (nodeauth.TokenRecord, bool) { return record, id == record.ID }
	handler := nodeauth.NewJoinServer(nodeauth.JoinServerOptions{Self: id, Token: known}).Handler()
	f.Fuzz(func(t *testing.T, path string, body []byte) {
		request := httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/", bytes.NewReader(body))
		request.URL.Path = path
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, request)
		if bytes.Contains(answer.Body.Bytes(), []byte(`"caKey"`)) {
			t.Errorf("an edge's token gave the CA key for %s", body)
		}
	})
}

// FuzzAnswer parses the responses of seeds.
func FuzzAnswer(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"))
	f.Add([]byte("HTTP/1.1 403 Forbidden\r\n\r\n{\"reason\":\"expired\",\"message\":\"a\\u001b[2J\\nb\"}"))
	f.Add([]byte("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nffffffff\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, err := nodeauth.ReadResponse(bytes.NewReader(data))
		if refusal, ok := err.(*nodeauth.Refusal); ok && strings.ContainsAny(refusal.Message, "\x1b\n\r\x00") {
			t.Errorf("message %q", refusal.Message)
		}
	})
}

// FuzzPlain parses the lines of clients and servers.
func FuzzPlain(f *testing.F) {
	f.Add("grapevine gv-peer/1 " + nodeID(1) + " edge")
	f.Add("ok " + nodeID(1) + " voter")
	f.Add("no such luck")
	f.Add("ok - -")
	f.Fuzz(func(t *testing.T, line string) { nodeauth.ParseLines(line) })
}
