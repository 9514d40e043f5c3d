package compression

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestGzipIsAboutAsShortAsTheStandardLibrarys(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var data []byte
	for size := 512; size <= wholeSize; size *= 2 {
		for len(data) < size {
			data = fmt.Appendf(data, `{"id":"%x","status":"open","total":%d},`, random.Uint32(), random.IntN(10000))
		}
		var standard bytes.Buffer
		w, _ := gzip.NewWriterLevel(&standard, gzip.BestSpeed)
		w.Write(data[:size])
		w.Close()
		if got := len(pack(gzipCoding, data[:size]).b); got > standard.Len()*11/10 {
			t.Errorf("%d bytes became %d, and %d with the standard library", size, got, standard.Len())
		}
	}
}
