package compression

import (
	"io"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
)

var codingNames = map[string][]byte{gzipCoding: []byte(gzipCoding), zstdCoding: []byte(zstdCoding)}

// encoder is implemented by gzip.Writer and zstd.Encoder.
type encoder interface {
	io.WriteCloser
	Flush() error
	Reset(w io.Writer)
}

// encoderSize is about the memory of an encoder.
const encoderSize = 1 << 20

// encoders contains the pools of idle encoders by coding.
var encoders = map[string]*sync.Pool{
	gzipCoding: {New: func() any {
		w, err := gzip.NewWriterLevel(nil, gzip.BestSpeed)
		return must(w, err)
	}},
	// With one encoder and a small window, zstd needs less memory and starts no goroutines.
	zstdCoding: {New: func() any {
		w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
			zstd.WithWindowSize(128<<10), zstd.WithLowerEncoderMem(true), zstd.WithEncoderCRC(false))
		return must(w, err)
	}},
}

func must(e encoder, err error) encoder {
	if err != nil { // the options are constants
		panic(err)
	}
	return e
}

// maxStreams is the maximum number of bodies that are being compressed while they arrive. A slow client or backend
// can occupy an encoder for a long time. If maxStreams bodies are being compressed, the gateway compresses another
// body only if it is completely in memory. This limits the memory to about 256 MB.
const maxStreams = 256

var streams atomic.Int64

// openStream returns an encoder, or nil if maxStreams encoders are in use. The caller must return the encoder with
// closeStream.
func openStream(coding string) encoder {
	if streams.Add(1) > maxStreams {
		streams.Add(-1)
		return nil
	}
	return encoders[coding].Get().(encoder)
}

func closeStream(coding string, e encoder) {
	encoders[coding].Put(e)
	streams.Add(-1)
}

// wholeSize is the size of the largest body that is compressed at once.
const wholeSize = 64 << 10

// buffer is reusable memory for a part of a body. Writing to it never fails.
type buffer struct{ b []byte }

var buffers = sync.Pool{New: func() any { return &buffer{make([]byte, 0, wholeSize)} }}

func newBuffer() *buffer { return buffers.Get().(*buffer) }

func (b *buffer) Write(p []byte) (int, error) {
	b.b = append(b.b, p...)
	return len(p), nil
}

func (b *buffer) release() {
	b.b = b.b[:0]
	buffers.Put(b)
}

// pack compresses data. The client gets the compressed data even if it is a few bytes larger than the original.
// Otherwise, the responses to HEAD and GET could have different headers, because the gateway doesn't know the
// compressed size for HEAD.
func pack(coding string, data []byte) *buffer {
	out := newBuffer()
	e := encoders[coding].Get().(encoder)
	e.Reset(out)
	_, _ = e.Write(data) // writing to a buffer can't fail
	_ = e.Close()        // can't fail either
	encoders[coding].Put(e)
	return out
}
