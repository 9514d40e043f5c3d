package compression

import (
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
)

func checkSmallGzip(t *testing.T, data []byte) {
	t.Helper()
	r, err := gzip.NewReader(bytes.NewReader(appendSmallGzip(nil, data)))
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%q became %q: %v", data, got, err)
	}
}

func noise(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data) // never fails
	return data
}

func smallJSON() (data []byte) {
	for id := range slices.Chunk(noise(100), 4) {
		data = fmt.Appendf(data, `{"id":"%x","status":"open","total":%d.%02d,"currency":"EUR","paid":false},`, id, id[0], id[1]%100)
	}
	return data
}

func TestSmallGzipWithEveryLengthAndDistance(t *testing.T) {
	text := noise(300)
	for length := range len(text) {
		checkSmallGzip(t, slices.Concat(text, text[:length], []byte("the end of it")))
		checkSmallGzip(t, make([]byte, length))
	}
	for gap := range smallSize - 2*minMatch + 1 {
		checkSmallGzip(t, slices.Concat(text[:minMatch], make([]byte, gap), text[:minMatch]))
	}
}

func TestSmallBodiesGetShorter(t *testing.T) {
	for _, data := range [][]byte{smallJSON(), hex.AppendEncode(smallJSON()[:400], noise(1000))} {
		if got := len(pack(gzipCoding, data).b); got > len(data)*6/10 {
			t.Errorf("%d bytes became %d", len(data), got)
		}
	}
}

func FuzzSmallGzip(f *testing.F) {
	f.Add(smallJSON())
	f.Fuzz(func(t *testing.T, data []byte) { checkSmallGzip(t, data[:min(len(data), smallSize)]) })
}

func BenchmarkSmallGzip(b *testing.B) {
	data, out := smallJSON(), newBuffer()
	b.Run("fixed codes", func(b *testing.B) {
		for b.Loop() {
			out.b = appendSmallGzip(out.b[:0], data)
		}
		b.ReportMetric(100*float64(len(out.b))/float64(len(data)), "%size")
	})
	b.Run("library", func(b *testing.B) {
		e := encoders[gzipCoding].Get().(encoder)
		for b.Loop() {
			out.b = out.b[:0]
			e.Reset(out)
			_, _ = e.Write(data) // writing to a buffer can't fail
			_ = e.Close()
		}
		b.ReportMetric(100*float64(len(out.b))/float64(len(data)), "%size")
	})
}
