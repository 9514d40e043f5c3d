package agent_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// extendedConnect opens a stream with this protocol in unencrypted HTTP/2 (RFC 8441), which net/http's client can't do.
type extendedConnect string

func (protocol extendedConnect) RoundTrip(r *http.Request) (*http.Response, error) {
	conn, err := net.Dial("tcp", r.URL.Host)
	if err != nil {
		return nil, err
	}
	var head bytes.Buffer
	encoder := hpack.NewEncoder(&head)
	for _, field := range [][2]string{
		{":method", "CONNECT"},
		{":protocol", string(protocol)},
		{":scheme", "http"},
		{":authority", r.URL.Host},
		{":path", r.URL.RequestURI()},
		{"sec-websocket-version", "13"},
	} {
		encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
	}
	s := &connectStream{Closer: conn, frames: http2.NewFramer(conn, conn)}
	s.frames.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	_, err = io.WriteString(conn, http2.ClientPreface)
	err = errors.Join(err, s.frames.WriteSettings())
	err = errors.Join(err, s.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: head.Bytes(), EndHeaders: true}))
	for err == nil && s.status == 0 {
		err = s.readFrame()
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &http.Response{StatusCode: s.status, Body: s}, nil
}

// connectStream is the only stream of its connection.
type connectStream struct {
	io.Closer
	frames *http2.Framer
	status int
	data   bytes.Buffer
	ended  bool
}

func (s *connectStream) Read(p []byte) (int, error) {
	for s.data.Len() == 0 && !s.ended {
		if err := s.readFrame(); err != nil {
			return 0, fmt.Errorf("the stream is incomplete: %w", err)
		}
	}
	return s.data.Read(p)
}

func (s *connectStream) readFrame() error {
	frame, err := s.frames.ReadFrame()
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		s.status, err = strconv.Atoi(f.PseudoValue("status"))
		s.ended = f.StreamEnded()
	case *http2.DataFrame:
		s.data.Write(f.Data())
		s.ended = f.StreamEnded()
	case *http2.RSTStreamFrame:
		err = fmt.Errorf("reset with %v", f.ErrCode)
	case *http2.SettingsFrame:
		if !f.IsAck() {
			err = s.frames.WriteSettingsAck()
		}
	}
	return err
}
