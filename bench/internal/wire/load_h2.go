//go:build linux

package wire

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// MaxStreams is the maximum of Load.Streams. The peers accept no more concurrent requests on a connection.
const MaxStreams = 100

// multiplexer is an HTTP/2 connection with a constant number of requests in progress: after each response, it sends the
// next request. It sends several requests with one write if possible.
type multiplexer struct {
	load     Load
	deadline time.Time
	conn     net.Conn
	in       *bufio.Reader
	out      []byte
	block    []byte // encoded header fields of all requests except the first, as indexes of the HPACK table
	id       uint32 // stream id of the next request
	flying   int
	unseen   int // received bytes that no WINDOW_UPDATE frame has confirmed yet
	started  [2 * MaxStreams]time.Time
	good     [2 * MaxStreams]bool
	tally
}

// runHTTP2 implements Run for HTTP/2.
func (l Load) runHTTP2(stop *atomic.Bool) (Result, error) {
	if l.Rate > 0 || l.TLS != "" && l.TLS != Kept || l.Streams > MaxStreams {
		return Result{}, errors.New("HTTP/2 is only supported for kept connections without a fixed rate, and for up to 100 streams")
	}
	all := make([]worker, l.Conns)
	for i := range all {
		all[i] = &multiplexer{load: l, deadline: time.Now().Add(l.Duration + 2*endTimeout)}
	}
	return l.runWorkers(all, stop)
}

// warmUp opens the connection, sends one request and waits for the response.
func (m *multiplexer) warmUp() error {
	if err := m.connect(); err != nil {
		return err
	}
	err := m.send(0) // the first request is already in m.out
	for m.flying > 0 && err == nil {
		_, err = m.receive()
	}
	if err == nil && m.result.OK != 1 {
		err = errors.New("the first request failed")
	}
	m.result, m.took = Result{}, m.took[:0]
	return err
}

func (m *multiplexer) run(end time.Time, stop *atomic.Bool) {
	for time.Now().Before(end) && !stop.Load() {
		if m.conn == nil {
			if err := m.connect(); err != nil {
				m.close()
				m.result.Refused++
				time.Sleep(reconnectPause)
				continue
			}
		}
		err := m.send(m.load.Streams - m.flying)
		if err == nil {
			_, err = m.receive()
		}
		if err != nil {
			m.fail()
		}
	}
	for m.flying > 0 {
		_, err := m.receive()
		if err = errors.Join(err, m.send(0)); err != nil {
			m.fail()
		}
	}
}

func (m *multiplexer) fail() {
	m.result.Broken += m.flying
	m.result.Closed++
	m.close()
}

func (m *multiplexer) close() {
	if m.conn != nil {
		m.conn.Close()
	}
	m.conn, m.flying = nil, 0
}

func (m *multiplexer) connect() error {
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", m.load.Port))
	if err != nil {
		return err
	}
	m.conn = conn
	if err := conn.SetDeadline(m.deadline); err != nil {
		return err
	}
	if m.load.TLS != "" {
		m.conn = tls.Client(conn, &tls.Config{
			ServerName: Host, InsecureSkipVerify: true, NextProtos: []string{"h2"}, // the same settings as for HTTP/1.1
			MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519},
		})
	}
	m.in, m.id, m.flying, m.unseen = bufio.NewReaderSize(m.conn, 64<<10), 1, 0, 0
	var out bytes.Buffer
	out.WriteString(http2.ClientPreface)
	framer := http2.NewFramer(&out, nil)
	const largest = 1<<31 - 1 // with this window, the server never waits for the client
	if err := errors.Join(
		framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: largest}, http2.Setting{ID: http2.SettingEnablePush}),
		framer.WriteWindowUpdate(0, largest-1<<16),
	); err != nil {
		return err
	}
	m.out = out.Bytes()
	// Encode the header fields twice. The first block adds them to the HPACK table, and is sent with the first request.
	// The second block only contains indexes of this table, and is sent with all later requests.
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	first := 0
	for range 2 {
		first = block.Len()
		for _, field := range m.fields() {
			if err := encoder.WriteField(field); err != nil {
				return err
			}
		}
	}
	m.block = block.Bytes()[:first]
	m.appendRequest() // this request counts as in progress, so run sends one request less
	m.block = block.Bytes()[first:]
	return nil
}

func (m *multiplexer) fields() []hpack.HeaderField {
	scheme := "http"
	if m.load.TLS != "" {
		scheme = "https"
	}
	fields := []hpack.HeaderField{{Name: ":method", Value: "GET"}, {Name: ":scheme", Value: scheme}, {Name: ":authority", Value: Host}, {Name: ":path", Value: m.load.Path}}
	for _, line := range Fields {
		name, value, _ := strings.Cut(line, ": ")
		fields = append(fields, hpack.HeaderField{Name: strings.ToLower(name), Value: value})
	}
	return fields
}

// appendRequest appends a request to m.out.
func (m *multiplexer) appendRequest() {
	const endStreamAndHeaders = 5
	m.out = appendFrame(m.out, http2.FrameHeaders, endStreamAndHeaders, m.id, m.block)
	m.started[m.slot(m.id)] = time.Now()
	m.id += 2
	m.flying++
	m.result.Sent++
}

func (m *multiplexer) slot(id uint32) int { return int(id/2) % len(m.started) }

func appendFrame(dst []byte, kind http2.FrameType, flags byte, id uint32, payload []byte) []byte {
	dst = append(dst, byte(len(payload)>>16), byte(len(payload)>>8), byte(len(payload)), byte(kind), flags)
	return append(binary.BigEndian.AppendUint32(dst, id), payload...)
}

// send appends n requests to m.out, and writes m.out to the connection.
func (m *multiplexer) send(n int) error {
	for range n {
		m.appendRequest()
	}
	if len(m.out) == 0 {
		return nil
	}
	_, err := m.conn.Write(m.out)
	m.out = m.out[:0]
	return err
}

const frameHead = 9

// receive reads at least one frame, and also all further frames that have arrived completely. It returns the number of
// completed responses.
func (m *multiplexer) receive() (complete int, err error) {
	for first := true; first || m.in.Buffered() >= frameHead; first = false {
		head, err := m.in.Peek(frameHead)
		if err != nil {
			return complete, err
		}
		length := int(head[0])<<16 | int(head[1])<<8 | int(head[2])
		kind, flags, id := http2.FrameType(head[3]), http2.Flags(head[4]), binary.BigEndian.Uint32(head[5:])
		if !first && m.in.Buffered() < frameHead+length && length < m.in.Size()/2 {
			return complete, nil
		}
		switch kind {
		case http2.FrameHeaders:
			start, err := m.in.Peek(frameHead + 1)
			if err != nil {
				return complete, err
			}
			const status200 = 0x88 // ":status: 200" as an index of the static HPACK table
			m.good[m.slot(id)] = start[frameHead] == status200
		case http2.FrameData:
			m.unseen += length
		case http2.FrameSettings:
			if !flags.Has(http2.FlagSettingsAck) {
				m.out = appendFrame(m.out, http2.FrameSettings, byte(http2.FlagSettingsAck), 0, nil)
			}
		case http2.FrameRSTStream, http2.FrameGoAway:
			return complete, errReset
		}
		if (kind == http2.FrameHeaders || kind == http2.FrameData) && flags.Has(http2.FlagDataEndStream) {
			complete++
			m.finish(m.slot(id))
		}
		if _, err := m.in.Discard(frameHead + length); err != nil {
			return complete, err
		}
	}
	if m.unseen > 1<<30 {
		m.out = appendFrame(m.out, http2.FrameWindowUpdate, 0, 0, binary.BigEndian.AppendUint32(nil, uint32(m.unseen)))
		m.unseen = 0
	}
	return complete, nil
}

var errReset = errors.New("the server has reset a stream, or is leaving")

func (m *multiplexer) finish(slot int) {
	m.flying--
	if !m.good[slot] {
		m.result.Status++
		return
	}
	m.result.OK++
	m.took = append(m.took, uint32(time.Since(m.started[slot]).Microseconds()))
}
