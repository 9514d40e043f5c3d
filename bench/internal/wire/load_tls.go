//go:build linux

package wire

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// TLS selects how the load client uses connections with TLS 1.3. "" is HTTP without TLS.
type TLS string

const (
	Kept    TLS = "kept"    // keep-alive connections
	Full    TLS = "full"    // a new connection for each request, with a full handshake
	Resumed TLS = "resumed" // a new connection for each request, which resumes the session of the previous one
)

// Cipher is the cipher suite of all connections with TLS.
const Cipher = tls.TLS_AES_128_GCM_SHA256

// maxRecord is the maximum size of the data in a TLS record, and so of one read.
const maxRecord = 16 << 10

// visitor is one of the concurrent clients. It sends one request after another.
type visitor struct {
	load     Load
	config   *tls.Config
	deadline time.Time // for all connections
	request  []byte
	conn     net.Conn // nil: the next request needs a new connection
	reply    reply
	buffer   [maxRecord]byte
	tally
}

// runTLS is Run with TLS or WebSockets. It has a goroutine for each connection, because a handshake of crypto/tls can't wait in
// an event loop.
func (l Load) runTLS(stop *atomic.Bool) (Result, error) {
	if l.Rate > 0 {
		return Result{}, errors.New("a fixed rate with TLS is not supported")
	}
	all := make([]worker, l.Conns)
	for i := range all {
		all[i] = newVisitor(l)
	}
	return l.runWorkers(all, stop)
}

func newVisitor(l Load) *visitor {
	v := &visitor{
		load: l, deadline: time.Now().Add(l.Duration + 2*endTimeout), reply: newReply(),
		// InsecureSkipVerify accepts the issuer. The server still has to prove that it has the certificate's key.
		config: &tls.Config{
			ServerName: Host, InsecureSkipVerify: true, NextProtos: []string{"http/1.1"},
			MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519},
			ClientSessionCache: forgetful{}, // like a new client: the server issues tickets, but none is used
		},
	}
	if l.TLS == Resumed {
		v.config.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	}
	if v.keeps() {
		v.request = request(l.Path)
	} else {
		v.request = request(l.Path, "Connection: close")
	}
	return v
}

func (v *visitor) keeps() bool { return v.load.TLS == "" || v.load.TLS == Kept }

// forgetful is a tls.ClientSessionCache without sessions.
type forgetful struct{}

func (forgetful) Get(string) (*tls.ClientSessionState, bool) { return nil, false }
func (forgetful) Put(string, *tls.ClientSessionState)        {}

// warmUp sends a request, which must succeed. With Resumed, it also obtains the first session.
func (v *visitor) warmUp() error {
	err := v.connect()
	if err == nil {
		err = v.ask()
	}
	if err == nil && !v.reply.good {
		err = fmt.Errorf("%.100q", v.reply.head)
	}
	return err
}

func (v *visitor) run(end time.Time, stop *atomic.Bool) {
	for now := time.Now(); now.Before(end) && !stop.Load(); now = time.Now() {
		if v.conn == nil {
			err := v.connect()
			if v.conn == nil {
				v.result.Refused++
				time.Sleep(reconnectPause)
				continue
			}
			if err == nil && v.load.TLS == Resumed && !v.conn.(*tls.Conn).ConnectionState().DidResume {
				err = errNotResumed
			}
			if err != nil {
				v.result.Sent++
				v.fail()
				continue
			}
		}
		v.result.Sent++
		switch err := v.ask(); {
		case err != nil:
			v.fail()
		case v.reply.good:
			v.result.OK++
			v.took = append(v.took, uint32(time.Since(now).Microseconds()))
		default:
			v.result.Status++
		}
	}
}

var errNotResumed = errors.New("the server did not resume the session")

func (v *visitor) fail() {
	v.result.Broken++
	v.result.Closed++
	v.close()
}

// connect opens a connection and does the handshake. v.conn stays nil if there is no connection.
func (v *visitor) connect() error {
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", v.load.Port))
	if err != nil {
		return err
	}
	v.conn = conn
	if err = conn.SetDeadline(v.deadline); err == nil && v.load.TLS != "" {
		err = v.handshake()
	}
	if err == nil && v.load.WebSocket {
		err = v.upgrade()
	}
	return err
}

func (v *visitor) handshake() error {
	secure := tls.Client(v.conn, v.config)
	v.conn = secure
	if err := secure.Handshake(); err != nil {
		return err
	}
	if got := secure.ConnectionState().CipherSuite; got != Cipher {
		return fmt.Errorf("the server selected %s instead of %s", tls.CipherSuiteName(got), tls.CipherSuiteName(Cipher))
	}
	return nil
}

// ask sends a request and receives the response. It closes the connection unless it is kept.
func (v *visitor) ask() error {
	if v.load.WebSocket {
		return v.exchangeMessage()
	}
	if _, err := v.conn.Write(v.request); err != nil {
		return err
	}
	v.reply.reset()
	for v.reply.rest != 0 {
		n, err := v.conn.Read(v.buffer[:])
		if err != nil {
			return err
		}
		if !v.reply.add(v.buffer[:n]) {
			return errMalformed
		}
	}
	if !v.keeps() {
		v.close()
	}
	return nil
}

var errMalformed = errors.New("malformed response")

func (v *visitor) close() {
	if v.conn != nil {
		v.conn.Close()
		v.conn = nil
	}
}
