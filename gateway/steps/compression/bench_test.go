package compression_test

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/compression"
)

// text returns n bytes of JSON, similar to the response of an API.
func text(n int) []byte {
	var b strings.Builder
	for i := 0; b.Len() < n; i++ {
		fmt.Fprintf(&b, `{"id":%d,"name":"customer %d","active":%t},`, i*7919%100_000, i*i%1000, i%3 == 0)
	}
	return []byte(b.String()[:n])
}

// unbuffered is a body without the method Buffered, so that it is compressed as a stream.
type unbuffered struct{ io.ReadCloser }

func BenchmarkCompression(b *testing.B) {
	for _, coding := range []string{"gzip", "zstd"} {
		policy := compression.NewPolicy(nil, &spec.Compression{Algorithms: []string{coding}})
		request, response := policy.Request().Request, policy.Response().Response
		for _, size := range []int{500, 2 << 10, 10 << 10, 1 << 20} {
			body := text(size)
			b.Run(fmt.Sprintf("%s/%d", coding, size), func(b *testing.B) {
				b.ReportAllocs()
				b.SetBytes(int64(size))
				var x exchange.Exchange
				x.Use(new(exchange.Memory))
				buf := make([]byte, 64<<10)
				accept := []byte("gzip, deflate, br, zstd")
				for b.Loop() {
					x.Reset(context.Background())
					x.Request.Method = "GET"
					x.Request.Fields.Add("Accept-Encoding", accept)
					request(&x)
					x.Respond(200, "application/json", body)
					if size > 64<<10 {
						x.Response.Body = unbuffered{x.Response.Body}
					}
					response(&x)
					for {
						if _, err := x.Response.Body.Read(buf); err == io.EOF {
							break
						} else if err != nil {
							b.Fatal(err)
						}
					}
					x.Finish(nil)
				}
			})
		}
	}
}
