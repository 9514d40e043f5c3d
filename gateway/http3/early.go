package http3

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/quic-go/qpack"
	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"
	"github.com/quic-go/quic-go/quicvarint"
)

// An early response begins before the request's body has ended. quic-go would end it by telling the client to stop
// sending (RFC 9114 §4.1). Chromium reads no response until its upload is complete, and can then wait forever. So the
// gateway takes over the stream, ends the response, and discards the rest of the upload within these limits. The times
// are the same as in nginx's lingering close.
const (
	maxDiscarded = 256 << 20
	discardFor   = 30 * time.Second
	discardPause = 5 * time.Second
)

// endEarly ends a complete early response, and then its request.
func (w *responseWriter) endEarly() {
	if _, err := w.early.QUICStream().Write(trailerFrame(w.Header())); err != nil || w.early.Close() != nil {
		cancelStream(w.early, http3.ErrCodeRequestCanceled)
		return
	}
	if !w.body.waits && !w.body.ended.Load() { // a client that waits was never asked for its body
		discard(w.early)
	}
	w.early.CancelRead(quic.StreamErrorCode(http3.ErrCodeNoError))
}

// discard reads a body until it ends or reaches a limit.
func discard(body interface {
	io.Reader
	SetReadDeadline(time.Time) error
},
) {
	buffer, end := make([]byte, 8<<10), time.Now().Add(discardFor)
	for left := maxDiscarded; left > 0 && time.Now().Before(end); {
		_ = body.SetReadDeadline(time.Now().Add(min(discardPause, time.Until(end)))) // fails only if the stream has ended
		n, err := body.Read(buffer)
		if left -= n; err != nil {
			return
		}
	}
}

// trailerFrame returns the HEADERS frame with the trailers that a handler has set in header, or nil if there are none.
// quic-go doesn't send them on a stream that was taken over.
func trailerFrame(header http.Header) []byte {
	announced := header["Trailer"]
	var fields []qpack.HeaderField
	for name, values := range header {
		if name, late := strings.CutPrefix(name, http.TrailerPrefix); late || slices.Contains(announced, name) {
			for _, value := range values {
				fields = append(fields, qpack.HeaderField{Name: strings.ToLower(name), Value: value})
			}
		}
	}
	if len(fields) == 0 {
		return nil
	}
	var block bytes.Buffer
	encoder := qpack.NewEncoder(&block)
	for _, field := range fields {
		_ = encoder.WriteField(field) // writes to memory
	}
	const headers = 1 // RFC 9114 §7.2.2
	return append(quicvarint.Append([]byte{headers}, uint64(block.Len())), block.Bytes()...)
}
