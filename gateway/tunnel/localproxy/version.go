package localproxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"sync"
	"time"
)

const (
	// preface is the beginning of an HTTP/2 connection, with an empty SETTINGS frame (RFC 9113 §3.4).
	preface       = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	frameSettings = 4
	// recheckAfter is how long the result of a probe is used. The program may be replaced.
	recheckAfter = time.Minute
)

// version finds programs that speak only HTTP/1.1 although their cluster has http2: on. They get HTTP/1.1.
type version struct {
	origin *url.URL
	log    *slog.Logger

	mu      sync.Mutex // guards the fields below, and is held during a probe
	checked time.Time
	lacks   bool
}

func (v *version) lacksHTTP2() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.checked) < recheckAfter {
		return v.lacks
	}
	ctx, cancel := context.WithTimeout(context.Background(), dialTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(v.origin.Hostname(), cmp.Or(v.origin.Port(), v.origin.Scheme)))
	if err != nil {
		if ctx.Err() != nil { // or each waiting request would take as long
			v.checked = time.Now()
		}
		return v.lacks
	}
	defer conn.Close()
	lacks := v.refuses(conn)
	if lacks && !v.lacks {
		v.log.Warn("the cluster has http2: on, but the service does not speak HTTP/2, and gets HTTP/1.1", "address", v.origin.String())
	}
	v.checked, v.lacks = time.Now(), lacks
	return lacks
}

// refuses reports whether the program rejects HTTP/2 on a new connection. A slow program doesn't count as that.
func (v *version) refuses(conn net.Conn) bool {
	_ = conn.SetDeadline(time.Now().Add(dialTimeout)) // only fails if conn is closed
	if v.origin.Scheme == "https" {
		secure := tls.Client(conn, &tls.Config{ServerName: v.origin.Hostname(), NextProtos: []string{"h2", "http/1.1"}})
		return secure.Handshake() == nil && secure.ConnectionState().NegotiatedProtocol != "h2"
	}
	_, _ = io.WriteString(conn, preface) // the read fails too
	var head [4]byte
	_, err := io.ReadFull(conn, head[:])
	return head[3] != frameSettings && !errors.Is(err, os.ErrDeadlineExceeded)
}
