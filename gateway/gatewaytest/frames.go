package gatewaytest

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/quic-go/qpack"
	"github.com/quic-go/quic-go"
	quichttp3 "github.com/quic-go/quic-go/http3"
	"github.com/quic-go/quic-go/quicvarint"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/http3"
)

// sender sends a request with fields as in package badhttp. With trailers, it has a body of one byte. The result is a
// status with its problem code, or "reset" with an error code.
type sender func(fields, trailers []string) string

// Protocols returns a sender for each version of HTTP.
func (f *Fixture) Protocols(t *testing.T) map[string]sender {
	if OverNetHTTP {
		t.Skip("net/http's server has its own limits")
	}
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", f.Address)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(WaitTimeout))
		return conn
	}
	conn := f.DialHTTP3(t)
	return map[string]sender{
		"1.1": func(fields, trailers []string) string { return sendHTTP1(t, dial(), fields, trailers) },
		"2":   func(fields, trailers []string) string { return sendHTTP2(t, dial(), fields, trailers) },
		"3":   func(fields, trailers []string) string { return sendHTTP3(t, conn, fields, trailers) },
	}
}

func outcome(status string, body []byte) string {
	if code := problemTitle.FindSubmatch(body); code != nil {
		return status + " " + string(code[1])
	}
	return status
}

func CutField(field string) (name, value string) {
	name, value, _ = strings.Cut(field[1:], ": ")
	return field[:1] + name, value
}

func sendHTTP1(t *testing.T, conn net.Conn, fields, trailers []string) string {
	defer conn.Close()
	method, target, lines := "", "a.example:80", ""
	for _, field := range fields {
		switch name, value := CutField(field); name {
		case ":method":
			method = value
		case ":path":
			target = value
		case ":authority":
			lines += "Host: " + value + "\r\n"
		case ":scheme":
		default:
			lines += field + "\r\n"
		}
	}
	if trailers != nil {
		lines += "Transfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n" + strings.Join(trailers, "\r\n") + "\r\n"
	}
	io.WriteString(conn, method+" "+target+" HTTP/1.1\r\n"+lines+"\r\n")
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(response.Body)
	return outcome(fmt.Sprint(response.StatusCode), body)
}

func sendHTTP2(t *testing.T, conn net.Conn, fields, trailers []string) string {
	defer conn.Close()
	framer := http2.NewFramer(conn, conn)
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	write := func(fields []string, end bool) {
		for _, field := range fields {
			name, value := CutField(field)
			encoder.WriteField(hpack.HeaderField{Name: name, Value: value})
		}
		const most = 16 << 10
		framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndStream: end, EndHeaders: block.Len() <= most, BlockFragment: block.Bytes()[:min(most, block.Len())]})
		for block.Next(most); block.Len() > 0; {
			part := block.Next(most)
			framer.WriteContinuation(1, block.Len() == 0, part)
		}
	}
	io.WriteString(conn, http2.ClientPreface)
	framer.WriteSettings()
	write(fields, trailers == nil)
	if trailers != nil {
		framer.WriteData(1, false, []byte("x"))
		write(trailers, true)
	}
	status, body := "", []byte(nil)
	for {
		frame, err := framer.ReadFrame()
		if err != nil {
			t.Fatal(err)
		}
		switch frame := frame.(type) {
		case *http2.RSTStreamFrame:
			return "reset " + frame.ErrCode.String()
		case *http2.MetaHeadersFrame:
			status = frame.PseudoValue("status")
		case *http2.DataFrame:
			body = append(body, frame.Data()...)
		}
		if frame.Header().StreamID == 1 && frame.Header().Flags.Has(http2.FlagDataEndStream) {
			return outcome(status, body)
		}
	}
}

func (f *Fixture) DialHTTP3(t *testing.T) *quic.Conn {
	socket, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http3.Server{Handler: f.Gateway, Refuse: f.Gateway.Refuse, Limits: f.Gateway.Limits}
	config := &tls.Config{Certificates: []tls.Certificate{certstest.NewAuthority(t, "Root").Issue(t, "a.example").TLS()}}
	served := make(chan error, 1)
	go func() { served <- server.Serve(socket, config) }()
	conn, err := quic.DialAddr(t.Context(), socket.LocalAddr().String(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h3"}},
		&quic.Config{HandshakeIdleTimeout: WaitTimeout, MaxIdleTimeout: WaitTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.CloseWithError(quic.ApplicationErrorCode(quichttp3.ErrCodeNoError), "")
		if err := errors.Join(server.Close(), <-served); err != nil {
			t.Error(err)
		}
	})
	return conn
}

func sendHTTP3(t *testing.T, conn *quic.Conn, fields, trailers []string) string {
	const data, headers = 0, 1 // types of frames
	stream, err := conn.OpenStreamSync(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	write := func(fields []string) {
		var block bytes.Buffer
		encoder := qpack.NewEncoder(&block)
		for _, field := range fields {
			name, value := CutField(field)
			encoder.WriteField(qpack.HeaderField{Name: name, Value: value})
		}
		stream.Write(append(quicvarint.Append([]byte{headers}, uint64(block.Len())), block.Bytes()...))
	}
	if write(fields); trailers != nil {
		stream.Write([]byte{data, 1, 'x'})
		write(trailers)
	}
	stream.Close()
	received, err := io.ReadAll(stream)
	if reset, is := errors.AsType[*quic.StreamError](err); is {
		return "reset " + quichttp3.ErrCode(reset.ErrorCode).String()
	}
	if err != nil || len(received) == 0 || received[0] != headers {
		t.Fatalf("got %q, %v", received, err)
	}
	_, n, _ := quicvarint.Parse(received[1:])
	status, err := qpack.NewDecoder().Decode(received[1+n:])()
	if err != nil {
		t.Fatal(err)
	}
	return outcome(status.Value, received)
}

// HTTP2Client sends frames unchanged, even invalid ones.
type HTTP2Client struct {
	T      *testing.T
	conn   io.ReadWriteCloser
	Framer *http2.Framer
	Next   uint32
}

func DialHTTP2(t *testing.T, f *Fixture) *HTTP2Client {
	t.Helper()
	server := httptest.NewUnstartedServer(f.Gateway)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	conn, err := tls.Dial("tcp", server.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(WaitTimeout))
	c := &HTTP2Client{T: t, conn: conn, Framer: http2.NewFramer(conn, conn), Next: 1}
	c.Framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
		t.Fatal(err)
	}
	if err := c.Framer.WriteSettings(); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *HTTP2Client) Write(id uint32, last bool, lines []string) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, line := range lines {
		at := strings.Index(line[1:], ": ") + 1 // the first byte can be the colon of a pseudo-header
		if err := encoder.WriteField(hpack.HeaderField{Name: line[:at], Value: line[at+2:]}); err != nil {
			c.T.Fatal(err)
		}
	}
	if err := c.Framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndStream: last, EndHeaders: true}); err != nil {
		c.T.Fatal(err)
	}
}

func (c *HTTP2Client) Read(id uint32) Answer {
	c.T.Helper()
	a := Answer{Response: &http.Response{Header: http.Header{}}}
	for {
		frame, err := c.Framer.ReadFrame()
		if err != nil {
			c.T.Fatal(err)
		}
		switch frame := frame.(type) {
		case *http2.SettingsFrame:
			if !frame.IsAck() {
				err = c.Framer.WriteSettingsAck()
			}
		case *http2.MetaHeadersFrame:
			for _, field := range frame.Fields {
				a.Header.Add(strings.TrimPrefix(field.Name, ":"), field.Value)
			}
			_, err = fmt.Sscan(a.Header.Get("Status"), &a.StatusCode)
		case *http2.DataFrame:
			a.Body += string(frame.Data())
		case *http2.RSTStreamFrame:
			return Answer{Response: new(http.Response)}
		case *http2.GoAwayFrame:
			if frame.ErrCode != http2.ErrCodeNo {
				return Answer{Response: new(http.Response)}
			}
		}
		if err != nil {
			c.T.Fatal(err)
		}
		if frame.Header().StreamID == id && frame.Header().Flags.Has(http2.FlagDataEndStream) {
			return a
		}
	}
}
