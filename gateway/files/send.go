package files

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/dirgate"
)

// send responds with the whole file, one range, or several ranges.
func (c *content) send(x *exchange.Exchange, gate *dirgate.Gate, parts []part, all bool, mediaType string) {
	r, size := &x.Response, c.file.info.Size()
	b := &body{Gate: gate, file: c.file, left: size}
	switch {
	case all:
	case len(parts) == 0:
		c.file.Close()
		x.Fail(errcode.RangeNotSatisfiable.Problem("The file is shorter than the requested range.",
			exchange.Field{Name: []byte("Content-Range"), Value: fmt.Appendf(nil, "bytes */%d", size)}))
		return
	case len(parts) == 1:
		r.Status, b.left = 206, parts[0].length
		r.Fields.Add("Content-Range", parts[0].contentRange(size))
		if _, err := c.file.Seek(parts[0].start, io.SeekStart); err != nil {
			c.file.Close()
			fail(x, err)
			return
		}
	default:
		r.Status = 206
		boundary := rand.Text()
		b.parts, b.left = c.multipart(parts, boundary, mediaType)
		mediaType = "multipart/byteranges; boundary=" + boundary
	}
	r.Fields.Add("Content-Type", []byte(mediaType))
	r.Body, r.ContentLength = b, b.left
}

func (p part) contentRange(size int64) []byte {
	return fmt.Appendf(nil, "bytes %d-%d/%d", p.start, p.start+p.length-1, size)
}

// multipart returns a body with several ranges, and its length (RFC 9110 §14.6).
func (c *content) multipart(parts []part, boundary, mediaType string) (body io.Reader, length int64) {
	var readers []io.Reader
	text := func(b []byte) {
		readers = append(readers, bytes.NewReader(b))
		length += int64(len(b))
	}
	for _, p := range parts {
		text(fmt.Appendf(nil, "\r\n--%s\r\nContent-Type: %s\r\nContent-Range: %s\r\n\r\n", boundary, mediaType, p.contentRange(c.file.info.Size())))
		readers = append(readers, io.NewSectionReader(c.file, p.start, p.length))
		length += p.length
	}
	text(fmt.Appendf(nil, "\r\n--%s--\r\n", boundary))
	return io.MultiReader(readers...), length
}

// errChanged is the error for a file that changed while it was sent.
var errChanged = errors.New("the file changed while it was sent")

// body reads a file, or parts of it. If the file changes while it is sent, Read returns an error instead of the last
// bytes. The client then notices that the response is incomplete.
type body struct {
	*dirgate.Gate
	file  *file
	left  int64
	parts io.Reader // reads several ranges; nil: Read reads the next bytes of file
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (n int, err error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	b.Await()
	defer b.Leave()
	p = p[:min(int64(len(p)), b.left)]
	if b.parts != nil {
		n, err = b.parts.Read(p)
	} else {
		n, err = b.file.Read(p)
	}
	if b.left -= int64(n); b.left > 0 {
		if err == io.EOF {
			err = errChanged
		}
		return n, err
	}
	if info, err := b.file.Stat(); err != nil || info.Size() != b.file.info.Size() || !info.ModTime().Equal(b.file.info.ModTime()) {
		return 0, errChanged
	}
	return n, nil
}

// Close implements io.Closer.
func (b *body) Close() error {
	b.Await()
	defer b.Leave()
	return b.file.Close()
}

// lastBytes is the number of bytes at the end of a file that are always read with Read, even if the kernel copies all
// bytes before them. The reason is that only Read detects whether the file has changed.
const lastBytes = 16 << 10

// BeginFile returns the file if the next part of the body can be copied directly from its current position. left is the
// number of bytes to copy. After copying, the caller must call EndFile. The file is nil if the rest of the body must be
// read with Read.
func (b *body) BeginFile() (file *os.File, left int64) {
	if b.parts != nil || b.left <= lastBytes {
		return nil, 0
	}
	return b.file.File, b.left - lastBytes
}

// EndFile must be called after the bytes of BeginFile were copied. n is the number of bytes that were copied.
func (b *body) EndFile(n int64) { b.left -= n }
