//go:build linux

package wire

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// secureServer counts handshakes.
type secureServer struct {
	port          int
	full, resumed atomic.Int64
}

// serveTLS is serve with TLS. limit changes the configuration.
func serveTLS(t *testing.T, limit func(*tls.Config), answers ...string) *secureServer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	s := &secureServer{}
	config := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}}
	limit(config)
	config.VerifyConnection = func(state tls.ConnectionState) error {
		if state.DidResume {
			s.resumed.Add(1)
		} else {
			s.full.Add(1)
		}
		return nil
	}
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		t.Fatal(err)
	}
	s.port = serveOn(t, listener, answers...)
	return s
}

func standard(*tls.Config) {}

func TestTLSHandshakes(t *testing.T) {
	const conns = 3
	tests := []struct {
		mode          TLS
		full, resumed func(sent int64) int64
	}{
		{Kept, func(int64) int64 { return conns }, func(int64) int64 { return 0 }},
		{Full, func(sent int64) int64 { return conns + sent }, func(int64) int64 { return 0 }},
		{Resumed, func(int64) int64 { return conns }, func(sent int64) int64 { return sent }},
	}
	for _, test := range tests {
		t.Run(string(test.mode), func(t *testing.T) {
			s := serveTLS(t, standard)
			warm := int64(0)
			load := Load{Port: s.port, Path: "/", Conns: conns, TLS: test.mode, Duration: 50 * time.Millisecond, Warm: func() error {
				warm = s.full.Load()
				return nil
			}}

			got, err := load.Run(new(atomic.Bool))
			if err != nil {
				t.Fatal(err)
			}
			if got.Failed() > 0 || got.OK == 0 || got.Sent != got.OK {
				t.Errorf("%+v, want only successful requests", got)
			}
			if warm != conns {
				t.Errorf("%d handshakes before the measurement, want %d", warm, conns)
			}
			sent := int64(got.Sent)
			if full, resumed := s.full.Load(), s.resumed.Load(); full != test.full(sent) || resumed != test.resumed(sent) {
				t.Errorf("%d full and %d resumed handshakes for %d requests on %d connections", full, resumed, sent, conns)
			}
		})
	}
}

func TestTLSFailures(t *testing.T) {
	bad := strings.Replace(ok, "200 OK", "502 Bad Gateway", 1)
	load := Load{Path: "/", Conns: 1, TLS: Kept, Duration: 50 * time.Millisecond}
	load.Port = serveTLS(t, standard, ok, bad, "", ok+"!").port
	got, err := load.Run(new(atomic.Bool))
	if err != nil || got.Status != 1 || got.Broken != 2 || got.Closed != 2 || got.Sent != got.OK+3 {
		t.Errorf("%+v, %v, want a status, and two broken connections", got, err)
	}

	load.Port = serveTLS(t, standard, bad).port
	if got, err := load.Run(new(atomic.Bool)); err == nil {
		t.Errorf("%+v from a server whose first response is not 200", got)
	}

	load.Port = serveTLS(t, func(c *tls.Config) { c.SessionTicketsDisabled = true }).port
	load.TLS = Resumed
	if got, err := load.Run(new(atomic.Bool)); err != nil || got.OK > 0 || got.Broken == 0 {
		t.Errorf("%+v, %v from a server that resumes no session, want only broken connections", got, err)
	}

	load.Port = serveTLS(t, func(c *tls.Config) { c.MaxVersion = tls.VersionTLS12 }).port
	if got, err := load.Run(new(atomic.Bool)); err == nil {
		t.Errorf("%+v from a server without TLS 1.3", got)
	}

	load.Rate = 1
	if got, err := load.Run(new(atomic.Bool)); err == nil {
		t.Errorf("%+v with a rate, which is not supported", got)
	}
}
