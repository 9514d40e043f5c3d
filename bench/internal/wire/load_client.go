//go:build linux

package wire

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go/http3"
)

// requester sends one request after another with a library's client. It may share its connection with others.
type requester struct {
	load      Load
	transport http.RoundTripper
	upload    []byte
	buffer    []byte
	// With a Rate, it sends a request after offset, and then every interval.
	offset, interval time.Duration
	tally
}

// needsLibrary reports whether the load needs more of a protocol than the clients of this package implement.
func (l Load) needsLibrary() bool { return l.HTTP3 || l.Upload > 0 || l.Events }

// runLibrary implements Run with the clients of net/http and quic-go.
func (l Load) runLibrary(stop *atomic.Bool) (Result, error) {
	var all []worker
	upload := make([]byte, l.Upload)
	for range l.Conns {
		transport := l.newTransport()
		for range max(l.Streams, 1) {
			r := &requester{load: l, transport: transport, upload: upload, buffer: make([]byte, 4<<10)}
			if l.Rate > 0 {
				gap := time.Duration(float64(time.Second) / l.Rate)
				r.offset = time.Duration(len(all)) * gap
				r.interval = time.Duration(l.Conns*max(l.Streams, 1)) * gap
			}
			all = append(all, r)
		}
	}
	return l.runWorkers(all, stop)
}

// newTransport returns a client that uses one connection.
func (l Load) newTransport() http.RoundTripper {
	config := &tls.Config{ServerName: Host, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}}
	if l.HTTP3 {
		return &http3.Transport{TLSClientConfig: config, DisableCompression: true}
	}
	protocols := new(http.Protocols)
	protocols.SetHTTP1(l.Streams == 0)
	protocols.SetHTTP2(l.Streams > 0)
	return &http.Transport{TLSClientConfig: config, DisableCompression: true, Protocols: protocols, MaxConnsPerHost: 1}
}

func (r *requester) warmUp() error {
	path := r.load.Path
	if r.load.Events { // a stream would take a second
		path = "/"
	}
	status, _, err := r.ask(path)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d", status)
	}
	return err
}

func (r *requester) run(end time.Time, stop *atomic.Bool) {
	for now := time.Now().Add(r.offset); now.Before(end) && !stop.Load(); now = r.next(now) {
		time.Sleep(time.Until(now))
		r.result.Sent++
		switch status, size, err := r.ask(r.load.Path); {
		case err != nil || r.load.Events && size != eventsPerStream*len(event):
			r.result.Broken++
		case status != http.StatusOK:
			r.result.Status++
		default:
			r.result.OK++
			r.took = append(r.took, uint32(time.Since(now).Microseconds()))
		}
	}
}

// next returns when the next request is due.
func (r *requester) next(last time.Time) time.Time {
	if r.interval == 0 {
		return time.Now()
	}
	return last.Add(r.interval)
}

// ask returns the status of the response, and the size of its body.
func (r *requester) ask(path string) (status, size int, err error) {
	method := http.MethodGet
	if len(r.upload) > 0 {
		method = http.MethodPost
	}
	request, err := http.NewRequest(method, fmt.Sprintf("https://127.0.0.1:%d%s", r.load.Port, path), bytes.NewReader(r.upload))
	if err != nil {
		return 0, 0, err
	}
	request.Host = Host
	for _, field := range Fields {
		name, value, _ := strings.Cut(field, ": ")
		request.Header.Set(name, value)
	}
	response, err := r.transport.RoundTrip(request)
	if err != nil {
		return 0, 0, err
	}
	defer response.Body.Close()
	for err == nil {
		var n int
		n, err = response.Body.Read(r.buffer)
		size += n
	}
	if err == io.EOF {
		err = nil
	}
	return response.StatusCode, size, err
}

func (r *requester) close() {
	switch transport := r.transport.(type) {
	case *http3.Transport:
		transport.Close()
	case *http.Transport:
		transport.CloseIdleConnections()
	}
}
