package backends_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/gateway/gatewaytest"
)

// wire is a connection of a backend that controls its bytes. It serves one request at a time. Its methods do the same
// in HTTP/1.1 and in HTTP/2, and check nothing that they send.
type wire struct {
	net.Conn
	number  int         // of the current request among all that the backend has got, from 1
	served  int         // earlier requests on this connection
	header  http.Header // of the current request
	pending io.Reader   // its body in HTTP/1.1
	chunked bool        // the response has no Content-Length

	frames *http2.Framer // nil for HTTP/1.1
	stream uint32
	ended  bool // the request's stream has ended
}

// script starts a backend that calls respond after the head of each request.
func (t *trial) script(respond func(*wire)) {
	listener, requests := t.listen(), new(atomic.Int32)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				w, in := &wire{Conn: conn}, bufio.NewReader(conn)
				if t.kind.http2 {
					in.Discard(len(http2.ClientPreface))
					w.frames = http2.NewFramer(conn, in)
					w.frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
					w.frames.WriteSettings()
				}
				for ; w.readHead(in); w.served++ {
					w.number = int(requests.Add(1))
					respond(w)
				}
			}()
		}
	}()
}

func (w *wire) readHead(in *bufio.Reader) bool {
	if w.frames == nil {
		if w.pending != nil {
			io.Copy(io.Discard, w.pending)
		}
		r, err := http.ReadRequest(in)
		if err == nil {
			w.header, w.pending = r.Header, r.Body
		}
		return err == nil
	}
	for frame := w.readFrame(); frame != nil; frame = w.readFrame() {
		if head, ok := frame.(*http2.MetaHeadersFrame); ok && head.StreamID > w.stream {
			w.stream, w.ended, w.header = head.StreamID, head.StreamEnded(), http.Header{}
			for _, field := range head.RegularFields() {
				w.header.Add(field.Name, field.Value)
			}
			return true
		}
	}
	return false
}

// readFrame returns nil at the end of the connection.
func (w *wire) readFrame() http2.Frame {
	frame, err := w.frames.ReadFrame()
	if err != nil {
		return nil
	}
	if settings, ok := frame.(*http2.SettingsFrame); ok && !settings.IsAck() {
		w.frames.WriteSettingsAck()
	}
	if ping, ok := frame.(*http2.PingFrame); ok && !ping.IsAck() {
		w.frames.WritePing(true, ping.Data)
	}
	return frame
}

// body reads the request's body, which must fit into the initial window of HTTP/2.
func (w *wire) body() string {
	var body strings.Builder
	if w.frames == nil {
		io.Copy(&body, w.pending)
	}
	for w.frames != nil && !w.ended {
		switch frame := w.readFrame().(type) {
		case nil:
			w.ended = true
		case *http2.DataFrame:
			if frame.StreamID == w.stream {
				body.Write(frame.Data())
				w.ended = frame.StreamEnded()
			}
		}
	}
	return body.String()
}

// head sends the head of a response. fields have the form "name: value".
func (w *wire) head(status string, fields ...string) {
	if w.frames != nil {
		w.block(false, append([]string{":status: " + status}, fields...)...)
		return
	}
	w.chunked = !strings.HasPrefix(status, "1") && !strings.Contains(strings.Join(fields, "\n"), "content-length:")
	if w.chunked {
		fields = append(fields, "transfer-encoding: chunked")
	}
	io.WriteString(w, "HTTP/1.1 "+status+" Status\r\n"+fieldLines(fields))
}

func fieldLines(fields []string) string { return strings.Join(append(fields, "\r\n"), "\r\n") }

// block sends fields in HTTP/2.
func (w *wire) block(end bool, fields ...string) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range fields {
		name, value := gatewaytest.CutField(field)
		encoder.WriteField(hpack.HeaderField{Name: name, Value: value, Sensitive: true}) // keeps the dynamic table empty
	}
	const most = 16 << 10
	part := block.Next(most)
	w.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: w.stream, EndStream: end, EndHeaders: block.Len() == 0, BlockFragment: part})
	for block.Len() > 0 {
		part = block.Next(most)
		w.frames.WriteContinuation(w.stream, block.Len() == 0, part)
	}
}

func (w *wire) data(piece string) {
	switch {
	case piece == "":
	case w.frames != nil:
		w.frames.WriteData(w.stream, false, []byte(piece))
	case w.chunked:
		fmt.Fprintf(w, "%x\r\n%s\r\n", len(piece), piece)
	default:
		io.WriteString(w, piece)
	}
}

// end ends the response.
func (w *wire) end(trailers ...string) {
	switch {
	case w.frames != nil && trailers != nil:
		w.block(true, trailers...)
	case w.frames != nil:
		w.frames.WriteData(w.stream, true, nil)
	case w.chunked:
		io.WriteString(w, "0\r\n"+fieldLines(trailers))
	}
}

// respond sends a whole response.
func (w *wire) respond(status, body string, fields ...string) {
	w.head(status, fields...)
	w.data(body)
	w.end()
}

// reset aborts the response. HTTP/1.1 can only close the connection for that.
func (w *wire) reset(code http2.ErrCode) {
	if w.frames == nil {
		w.Close()
	} else {
		w.frames.WriteRSTStream(w.stream, code)
	}
}

// either sends bytes in HTTP/1.1, and calls frames in HTTP/2.
func (w *wire) either(bytes string, frames func()) {
	if w.frames == nil {
		io.WriteString(w, bytes)
	} else {
		frames()
	}
}

// hangUp ends the connection, and waits for the gateway to close it. Close with unread bytes would reset the connection,
// and the gateway might lose what was sent before.
func (w *wire) hangUp() {
	w.Conn.(interface{ CloseWrite() error }).CloseWrite()
	io.Copy(io.Discard, w)
	w.Close()
}
