package http1

import (
	"errors"
	"net/http"
	"strconv"

	"grapevine/gateway/exchange"
	"grapevine/gateway/protocol/fieldline"
)

// errUnwritable is the error for a field, request line or status line with a byte that would break the message
// (RFC 9110 §5.5, RFC 9112 §11.1). The caller is at fault, not the peer.
var errUnwritable = errors.New("a field or the target has a byte that can't be sent")

// ChunkHeadroom is the number of bytes that PutChunkHead needs before the data.
const ChunkHeadroom = 16 + len("\r\n")

// AppendRequestHead appends the head of r in HTTP/1.1, with its own framing. A body of unknown length is
// chunked. r.Fields are written in order, except fields that depend on framing and the connection. Connection is
// written only to ask for r.Upgrade and to name TE. If there is an error, dst is unchanged.
func AppendRequestHead(dst []byte, r *exchange.Request) ([]byte, error) {
	if !validName([]byte(r.Method)) || !validTarget(r.Target) || textEnd(r.Authority, 0) < len(r.Authority) {
		return dst, errUnwritable
	}
	out := append(dst, r.Method...)
	out = append(out, ' ')
	out = append(out, r.Target...)
	out = append(out, " HTTP/1.1\r\nHost: "...)
	out = append(out, r.Authority...)
	out = append(out, "\r\n"...)
	out, err := appendFields(out, r.Fields)
	if err != nil {
		return dst, err
	}
	te := r.Fields.Has("TE") // only for the next hop, so Connection must name it (RFC 9110 §10.1.4)
	switch {
	case r.Upgrade != "" && te:
		out = append(out, "Connection: Upgrade, TE\r\nUpgrade: "...)
	case r.Upgrade != "":
		out = append(out, "Connection: Upgrade\r\nUpgrade: "...)
	case te:
		out = append(out, "Connection: TE\r\n"...)
	}
	if r.Upgrade != "" {
		out = append(out, r.Upgrade...)
		out = append(out, "\r\n"...)
	}
	switch {
	case r.Body == nil:
		if r.Method == http.MethodPost || r.Method == http.MethodPut || r.Method == http.MethodPatch {
			out = append(out, "Content-Length: 0\r\n"...) // RFC 9110 §8.6
		}
	case r.ContentLength >= 0 && len(r.Trailers) == 0:
		out = appendLength(out, r.ContentLength)
	default:
		out = appendChunked(out, r.Trailers)
	}
	return append(out, "\r\n"...), nil
}

func validTarget(target []byte) bool {
	for _, c := range target {
		if !isTarget[c] {
			return false
		}
	}
	return len(target) > 0
}

// AppendResponseHead appends a response head in HTTP/1.1. length is written if it is at least 0 and the framing
// is not ByChunks. connection is the value of Connection; "" means no such field. With status 101, the framing
// and connection arguments are ignored. If there is an error, dst is unchanged.
func AppendResponseHead(dst []byte, r *exchange.Response, framing Framing, length int64, connection string) ([]byte, error) {
	return appendResponseHead(dst, r, framing, length, connection, "websocket")
}

// appendResponseHead is AppendResponseHead with the protocol that a 101 switches to.
func appendResponseHead(dst []byte, r *exchange.Response, framing Framing, length int64, connection, protocol string) ([]byte, error) {
	phrase := r.Phrase()
	if r.Status < 100 || r.Status > 999 || textEnd(phrase, 0) < len(phrase) {
		return dst, errUnwritable
	}
	out := appendStatusLine(dst, r.Status, phrase)
	out, err := appendFields(out, r.Fields)
	if err != nil {
		return dst, err
	}
	if r.Status == http.StatusSwitchingProtocols {
		out = append(append(out, "Connection: Upgrade\r\nUpgrade: "...), protocol...)
		return append(out, "\r\n\r\n"...), nil
	}
	if connection != "" {
		out = append(out, "Connection: "...)
		out = append(out, connection...)
		out = append(out, "\r\n"...)
	}
	switch {
	case framing == ByChunks:
		out = appendChunked(out, r.Trailers)
	case length >= 0:
		out = appendLength(out, length)
	}
	return append(out, "\r\n"...), nil
}

// appendStatusLine writes the standard phrase if phrase is empty.
func appendStatusLine(dst []byte, status int, phrase []byte) []byte {
	if status == http.StatusOK && (len(phrase) == 0 || string(phrase) == "OK") {
		return append(dst, "HTTP/1.1 200 OK\r\n"...)
	}
	dst = append(dst, "HTTP/1.1 "...)
	dst = strconv.AppendInt(dst, int64(status), 10)
	dst = append(dst, ' ')
	if len(phrase) == 0 {
		dst = append(dst, http.StatusText(status)...)
	}
	dst = append(dst, phrase...)
	return append(dst, "\r\n"...)
}

func appendLength(dst []byte, length int64) []byte {
	dst = append(dst, "Content-Length: "...)
	dst = strconv.AppendInt(dst, length, 10)
	return append(dst, "\r\n"...)
}

// appendChunked appends Transfer-Encoding, and Trailer for each valid name.
func appendChunked(dst []byte, trailers exchange.Fields) []byte {
	dst = append(dst, "Transfer-Encoding: chunked\r\n"...)
	for i := range trailers {
		if validName(trailers[i].Name) {
			dst = append(dst, "Trailer: "...)
			dst = append(dst, trailers[i].Name...)
			dst = append(dst, "\r\n"...)
		}
	}
	return dst
}

// appendFields appends all fields, except those that AppendRequestHead and AppendResponseHead generate.
func appendFields(dst []byte, fields exchange.Fields) ([]byte, error) {
	for {
		n, size := fieldline.Copy(dst[len(dst):cap(dst)], fields, &writersNames)
		if dst = dst[:len(dst)+size]; n == len(fields) {
			return dst, nil
		}
		f := &fields[n]
		if fields = fields[n+1:]; writtenByWriter(f.Name) {
			continue
		}
		if !validName(f.Name) || textEnd(f.Value, 0) < len(f.Value) {
			return dst, errUnwritable
		}
		dst = appendField(dst, f)
	}
}

func appendField(dst []byte, f *exchange.Field) []byte {
	dst = append(dst, f.Name...)
	dst = append(dst, ": "...)
	dst = append(dst, f.Value...)
	return append(dst, "\r\n"...)
}

// writersNames contains the names for which writtenByWriter returns true.
var writersNames = fieldline.NewFilter("Host", "Upgrade", "Trailer", "Connection", "Content-Length", "Transfer-Encoding")

// writtenByWriter reports whether the writer generates the field itself.
func writtenByWriter(name []byte) bool {
	switch len(name) {
	case len("Host"):
		return exchange.EqualName(name, "Host")
	case len("Upgrade"):
		return exchange.EqualName(name, "Upgrade") || exchange.EqualName(name, "Trailer")
	case len("Connection"):
		return exchange.EqualName(name, "Connection")
	case len("Content-Length"):
		return exchange.EqualName(name, "Content-Length")
	case len("Transfer-Encoding"):
		return exchange.EqualName(name, "Transfer-Encoding")
	}
	return false
}

// PutChunkHead writes the size line of a chunk so that it ends at b[end], and returns its beginning. size must
// be positive.
func PutChunkHead(b []byte, end, size int) (begin int) {
	const digits = "0123456789abcdef"
	b[end-1], b[end-2] = '\n', '\r'
	for begin = end - 2; size > 0; size >>= 4 {
		begin--
		b[begin] = digits[size&0xf]
	}
	return begin
}

// AppendChunk appends data as one chunk. If data is empty it appends nothing, because an empty chunk would end
// the body.
func AppendChunk(dst, data []byte) []byte {
	if len(data) == 0 {
		return dst
	}
	dst = strconv.AppendInt(dst, int64(len(data)), 16)
	dst = append(dst, "\r\n"...)
	dst = append(dst, data...)
	return append(dst, "\r\n"...)
}

// AppendLastChunk appends the end of a chunked body. It omits trailers without a value, which were announced but
// not received, and invalid ones.
func AppendLastChunk(dst []byte, trailers exchange.Fields) []byte {
	dst = append(dst, "0\r\n"...)
	for i := range trailers {
		f := &trailers[i]
		if len(f.Value) > 0 && validName(f.Name) && textEnd(f.Value, 0) == len(f.Value) && exchange.MayTrail(f.Name) {
			dst = appendField(dst, f)
		}
	}
	return append(dst, "\r\n"...)
}
