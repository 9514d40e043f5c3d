//go:build linux

package wire

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go/http3"
)

// quicStream sends one request after another on an HTTP/3 connection, which it shares with others.
type quicStream struct {
	load      Load
	transport *http3.Transport
	tally
}

// runHTTP3 implements Run for HTTP/3.
func (l Load) runHTTP3(stop *atomic.Bool) (Result, error) {
	var all []worker
	for range l.Conns {
		transport := &http3.Transport{
			TLSClientConfig:    &tls.Config{ServerName: Host, InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}},
			DisableCompression: true,
		}
		for range l.Streams {
			all = append(all, &quicStream{load: l, transport: transport})
		}
	}
	return l.runWorkers(all, stop)
}

func (s *quicStream) warmUp() error {
	status, err := s.ask()
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("status %d", status)
	}
	return err
}

func (s *quicStream) run(end time.Time, stop *atomic.Bool) {
	for now := time.Now(); now.Before(end) && !stop.Load(); now = time.Now() {
		s.result.Sent++
		switch status, err := s.ask(); {
		case err != nil:
			s.result.Broken++
		case status != http.StatusOK:
			s.result.Status++
		default:
			s.result.OK++
			s.took = append(s.took, uint32(time.Since(now).Microseconds()))
		}
	}
}

func (s *quicStream) ask() (status int, err error) {
	request, err := http.NewRequest(http.MethodGet, fmt.Sprintf("https://127.0.0.1:%d%s", s.load.Port, s.load.Path), nil)
	if err != nil {
		return 0, err
	}
	request.Host = Host
	for _, field := range Fields {
		name, value, _ := strings.Cut(field, ": ")
		request.Header.Set(name, value)
	}
	response, err := s.transport.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, err
}

func (s *quicStream) close() { s.transport.Close() }
