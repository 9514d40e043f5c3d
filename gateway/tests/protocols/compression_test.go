package protocols_test

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"grapevine/gateway/gatewaytest"
)

// document returns n bytes of JSON-like text.
func document(n int) string {
	var b strings.Builder
	for i := 0; b.Len() < n; i++ {
		fmt.Fprintf(&b, `{"id":%d,"name":"customer %d","active":%t},`, i*7919, i*i, i%3 == 0)
	}
	return b.String()[:n]
}

// decoded returns the decompressed body.
func decoded(a gatewaytest.Answer, t *testing.T) string {
	t.Helper()
	r, err := decoder(a.Header.Get("Content-Encoding"), strings.NewReader(a.Body))
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func decoder(coding string, r io.Reader) (io.Reader, error) {
	switch coding {
	case "gzip":
		return gzip.NewReader(r)
	case "zstd":
		d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return d.IOReadCloser(), nil
	case "":
		return r, nil
	}
	return nil, fmt.Errorf("unexpected coding %q", coding)
}

const compressed = `{"path":"/{**rest}","backends":[%q],"compression":{}}`

func TestCompression(t *testing.T) {
	text := document(5000)
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", fmt.Sprintf(compressed, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("ETag", `"v1"`)
		w.Header().Set("Accept-Ranges", "bytes")
		w.Header().Set("Content-MD5", "x")
		if r.URL.Path == "/chunked" {
			w.(http.Flusher).Flush()
		} else {
			w.Header().Set("Content-Length", fmt.Sprint(len(text)))
		}
		io.WriteString(w, text)
	})))

	for _, coding := range []string{"gzip", "zstd"} {
		for _, target := range []string{"/", "/chunked"} {
			a := f.Get(target, "Accept-Encoding: "+coding)
			if decoded(a, t) != text || len(a.Body) > 1500 {
				t.Errorf("%s with %s: wrong body of %d bytes", target, coding, len(a.Body))
			}
			if got := a.Header.Get("Content-Encoding"); got != coding {
				t.Errorf("%s: Content-Encoding %q, want %q", target, got, coding)
			}
			if got, want := a.Header.Get("ETag"), `"v1~`+coding+`"`; got != want {
				t.Errorf("%s: ETag %s, want %s", target, got, want)
			}
			if a.Header.Get("Vary") != "Accept-Encoding" || a.Header.Get("Accept-Ranges") != "" || a.Header.Get("Content-MD5") != "" {
				t.Errorf("%s: %v", target, a.Header)
			}
			if target == "/" && !gatewaytest.OverNetHTTP && a.ContentLength != int64(len(a.Body)) {
				t.Errorf("Content-Length %d for %d bytes", a.ContentLength, len(a.Body))
			}
		}
		head := f.Ask("HEAD", "/", "Accept-Encoding: "+coding)
		if head.Header.Get("Content-Encoding") != coding || head.Header.Get("ETag") != `"v1~`+coding+`"` || head.Header.Get("Vary") != "Accept-Encoding" || head.ContentLength >= 0 {
			t.Errorf("HEAD: length %d, %v", head.ContentLength, head.Header)
		}
	}

	a := f.Get("/")
	if a.Body != text || a.Header.Get("Content-Encoding") != "" || a.Header.Get("Vary") != "Accept-Encoding" || a.Header.Get("ETag") != `"v1"` || a.Header.Get("Accept-Ranges") != "bytes" {
		t.Errorf("without Accept-Encoding: %v", a.Header)
	}
	const route = `{route="r"}`
	f.AwaitMetric(t, "grapevine_compression_input_bytes_total"+route, 4*5000)
	if sent := f.MetricValue(t, "grapevine_compression_output_bytes_total"+route); sent < 1000 || sent > 6000 {
		t.Errorf("%v bytes were sent", sent)
	}
}

// Some responses are never compressed. For all others, Vary contains Accept-Encoding, even if this client gets
// no compressed response.
func TestNotCompressed(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", fmt.Sprintf(compressed, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Vary", "Origin")
		if name, value, set := strings.Cut(r.Header.Get("X-Set"), ":"); set {
			w.Header()[name] = []string{value}
		}
		status, _ := strconv.Atoi(r.Header.Get("X-Status"))
		w.WriteHeader(status)
		size, _ := strconv.Atoi(r.Header.Get("X-Size"))
		io.WriteString(w, document(size))
	})))
	const yes, never, notNow = "compressed", "never", "for other clients"
	for _, tt := range []struct {
		name, want   string
		set          string // a header field of the response, as name:value
		status, size int
		accept       string
	}{
		{name: "page", want: yes},
		{name: "error page", want: yes, status: 500},
		{name: "JSON with a suffix", want: yes, set: "Content-Type:application/vnd.api+json"},
		{name: "SVG", want: yes, set: "Content-Type:Image/SVG+XML"},
		{name: "font", want: yes, set: "Content-Type:font/ttf"},
		{name: "explicitly not encoded", want: yes, set: "Content-Encoding:identity"},
		{name: "small", want: never, size: 1023},
		{name: "event stream", want: never, set: "Content-Type:text/event-stream"},
		{name: "gRPC", want: never, set: "Content-Type:application/grpc+json"},
		{name: "gRPC-Web", want: never, set: "Content-Type:application/grpc-web-text"},
		{name: "Connect stream", want: never, set: "Content-Type:application/connect+json"},
		{name: "image", want: never, set: "Content-Type:image/png"},
		{name: "compressed font", want: never, set: "Content-Type:font/woff2"},
		{name: "empty type", want: never, set: "Content-Type:"},
		{name: "encoded", want: never, set: "Content-Encoding:br"},
		{name: "no-transform", want: never, set: "Cache-Control:public, No-Transform"},
		{name: "digest", want: never, set: "Repr-Digest:sha-256=:AAAA:"},
		{name: "no content", want: never, status: 204, size: -1},
		{name: "range", want: notNow, status: 206, set: "Content-Range:bytes 0-4999/9000"},
		{name: "request for a range", want: notNow, accept: "gzip\nRange: bytes=0-"},
		{name: "client that accepts none", want: notNow, accept: "gzip;q=0"},
	} {
		status, size := cmp.Or(tt.status, 200), max(cmp.Or(tt.size, 5000), 0)
		a := f.Get("/", "Accept-Encoding: "+cmp.Or(tt.accept, "gzip"), "X-Set: "+tt.set, fmt.Sprint("X-Status: ", status), fmt.Sprint("X-Size: ", size))
		got := never
		switch {
		case a.Header.Get("Content-Encoding") == "gzip":
			got, a.Body = yes, decoded(a, t)
		case strings.Contains(strings.Join(a.Header.Values("Vary"), ","), "Accept-Encoding"):
			got = notNow
		}
		if got != tt.want || a.StatusCode != status || a.Body != document(size) {
			t.Errorf("%s: got %d, %s, %d bytes; want %d, %s, %d bytes", tt.name, a.StatusCode, got, len(a.Body), status, tt.want, size)
		}
	}
}

// If the length of the body is known, HEAD returns the same Content-Encoding, ETag and Vary as GET, whatever the
// body contains. If the length is unknown, HEAD returns neither Content-Encoding nor ETag.
func TestCompressionOfHead(t *testing.T) {
	noise := make([]byte, 40_000)
	rand.NewChaCha8([32]byte{}).Read(noise)
	bodies := map[string]string{"/text": document(5000), "/noise": string(noise), "/small": "a"}
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", fmt.Sprintf(compressed, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/javascript")
		w.Header().Set("ETag", `"v1"`)
		body := bodies[r.URL.Path]
		if r.URL.RawQuery == "chunked" {
			w.(http.Flusher).Flush()
		} else {
			w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		}
		io.WriteString(w, body)
	})))
	for path, body := range bodies {
		get, head := f.Get(path, "Accept-Encoding: gzip"), f.Head(path, "Accept-Encoding: gzip")
		if decoded(get, t) != body {
			t.Errorf("%s: wrong body of %d bytes", path, len(get.Body))
		}
		for _, name := range []string{"Content-Encoding", "ETag", "Vary"} {
			if head.Header.Get(name) != get.Header.Get(name) {
				t.Errorf("%s: HEAD has %s %q, and GET %q", path, name, head.Header.Get(name), get.Header.Get(name))
			}
		}
		head = f.Head(path+"?chunked", "Accept-Encoding: gzip")
		if h := head.Header; h.Get("Content-Encoding") != "" || h.Get("ETag") != "" || h.Get("Vary") != "Accept-Encoding" {
			t.Errorf("HEAD of a body with an unknown length: %v", h)
		}
	}
}

// After compression was switched off, clients may still send the entity tag of a compressed response in
// If-Match. The backend then gets the original tag.
func TestTagsWithoutCompression(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/"`, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Seen", r.Header.Get("If-Match")+r.Header.Get("If"))
	})))
	if got := f.Ask("PUT", "/", `If: (<urn:lock> ["a~gzip"])`).Header.Get("X-Seen"); got != `(<urn:lock> ["a"])` {
		t.Errorf("the backend got If: %s", got)
	}
	for sent, want := range map[string]string{`"a~gzip"`: `"a"`, `"a~zstd", "b"`: `"a", "b"`, `"a"`: `"a"`, "*": "*"} {
		for _, method := range []string{"PUT", "PATCH", "DELETE"} {
			if got := f.Ask(method, "/", "If-Match: "+sent).Header.Get("X-Seen"); got != want {
				t.Errorf("%s with If-Match %s: the backend got %s, want %s", method, sent, got, want)
			}
		}
	}
}

// The gateway changes the entity tags of compressed responses. If a client sends a changed tag in If-Match, or
// in If-None-Match for the same coding, the backend gets the original tag.
func TestCompressionAndConditions(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", fmt.Sprintf(compressed, gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Seen", strings.Join([]string{r.Header.Get("If-None-Match"), r.Header.Get("If-Match"), r.Header.Get("If-Range")}, "|"))
		w.Header().Set("ETag", r.Header.Get("X-Tag"))
		w.Header().Set("Content-Type", "text/css")
		http.ServeContent(w, r, "", time.Date(2025, 7, 1, 10, 0, 0, 0, time.UTC), strings.NewReader(document(5000)))
	})))
	const sinceThen = "If-Modified-Since: Tue, 01 Jul 2025 10:00:00 GMT"
	for _, tt := range []struct {
		name, tag, accept, condition string
		status                       int
		seen, want                   string // seen: the conditions that the backend gets; want: the ETag that the client gets
	}{
		{"first request", `"a"`, "gzip", "X: 1", 200, `||`, `"a~gzip"`},
		{"unchanged", `"a"`, "gzip", `If-None-Match: "a~gzip"`, 304, `"a"||`, `"a~gzip"`},
		{"unchanged, in a list", `"a"`, "gzip", `If-None-Match: "b~gzip", "a~gzip"`, 304, `"b", "a"||`, `"a~gzip"`},
		{"made weak by a proxy", `"a"`, "gzip", `If-None-Match: W/"a~gzip"`, 304, `W/"a"||`, `"a~gzip"`},
		{"unchanged since a date", `"a"`, "gzip", sinceThen, 304, `||`, ``},
		{"unchanged since a date, without compression", `"a"`, "br", sinceThen, 304, `||`, `"a"`},
		{"changed", `"b"`, "gzip", `If-None-Match: "a~gzip"`, 200, `"a"||`, `"b~gzip"`},
		{"the original is known", `"a"`, "gzip", `If-None-Match: "a"`, 304, `"a"||`, `"a"`},
		{"known in another coding", `"a"`, "gzip", `If-None-Match: "a~zstd"`, 200, `"a~zstd"||`, `"a~gzip"`},
		{"known in a coding that is not accepted", `"a"`, "br", `If-None-Match: "a~gzip"`, 200, `"a~gzip"||`, `"a"`},
		{"weak tag", `W/"a"`, "zstd", `If-None-Match: W/"a"`, 304, `W/"a"||`, `W/"a"`},
		{"edit", `"a"`, "gzip", `If-Match: "a~gzip"`, 200, `|"a"|`, `"a~gzip"`},
		{"edit by a client without compression", `"a"`, "br", `If-Match: "a~zstd"`, 200, `|"a"|`, `"a"`},
		{"lost edit", `"b"`, "gzip", `If-Match: "a~gzip"`, 412, `|"a"|`, `"b"`},
		// A client that has a part of a compressed body must get the whole body again, and not a range of the
		// original.
		{"rest", `"a"`, "gzip", "Range: bytes=100-\nIf-Range: \"a~gzip\"", 200, `||"a~gzip"`, `"a"`},
		{"rest of the original", `"a"`, "gzip", "Range: bytes=100-\nIf-Range: \"a\"", 206, `||"a"`, `"a"`},
	} {
		a := f.Get("/", "Accept-Encoding: "+tt.accept, "X-Tag: "+tt.tag, tt.condition)
		if a.StatusCode != tt.status || a.Header.Get("X-Seen") != tt.seen || a.Header.Get("ETag") != tt.want {
			t.Errorf("%s: got %d, ETag %s, and the backend %s; want %d, %s, %s", tt.name, a.StatusCode, a.Header.Get("ETag"), a.Header.Get("X-Seen"), tt.status, tt.want, tt.seen)
		}
		if a.StatusCode < 400 && !strings.Contains(a.Header.Get("Vary"), "Accept-Encoding") {
			t.Errorf("%s: Vary %q", tt.name, a.Header.Get("Vary"))
		}
	}
}

// streamOf sends a request with this Accept-Encoding. It returns the response and a reader of the decompressed
// body.
func streamOf(f *gatewaytest.Fixture, t *testing.T, coding string) (*http.Response, io.Reader) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), gatewaytest.WaitTimeout)
	t.Cleanup(cancel)
	request, err := http.NewRequestWithContext(ctx, "GET", "http://"+f.Address, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept-Encoding", coding) // turns off the transport's own decompression
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	if got := response.Header.Get("Content-Encoding"); got != coding {
		t.Fatalf("Content-Encoding %q, want %q", got, coding)
	}
	body, err := decoder(coding, response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, body
}

// If the backend pauses, the client still gets everything that the backend has sent so far, even if it is only
// one byte. Trailers are forwarded too.
func TestCompressedStream(t *testing.T) {
	parts := []string{"a", document(100), document(200_000), document(72 << 10), "b"}
	length := 0
	for _, part := range parts {
		length += len(part)
	}
	for _, coding := range []string{"gzip", "zstd"} {
		for _, chunked := range []bool{false, true} {
			for _, secure := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s,chunked=%t,https=%t", coding, chunked, secure), func(t *testing.T) {
					next := make(chan string)
					handler := func(w http.ResponseWriter, _ *http.Request) {
						w.Header().Set("Content-Type", "application/x-ndjson")
						if chunked {
							w.Header().Set("Trailer", "X-Sum")
						} else {
							w.Header().Set("Content-Length", fmt.Sprint(length))
						}
						for part := range next {
							io.WriteString(w, part)
							w.(http.Flusher).Flush()
						}
						w.Header().Set("X-Sum", "12")
					}
					f := gatewaytest.Start(t, "")
					if secure {
						b := gatewaytest.NewTLSBackend(t, handler)
						f.Put("gateway/clusters/c", b.Cluster(b.Pinned()))
					} else {
						f.Put("gateway/clusters/c", fmt.Sprintf(`{"destinations":{"a":%q}}`, gatewaytest.Serve(t, handler)))
					}
					f.Put("gateway/routes/r", `{"path":"/","cluster":"c","compression":{"minSize":"1B"}}`)
					go func() { next <- parts[0] }()
					response, body := streamOf(f, t, coding)
					for i, part := range parts {
						if i > 0 {
							next <- part
						}
						got := make([]byte, len(part))
						if _, err := io.ReadFull(body, got); err != nil || string(got) != part {
							t.Fatalf("part %d: wrong, or %v", i, err)
						}
					}
					close(next)
					if rest, err := io.ReadAll(body); len(rest) > 0 || err != nil {
						t.Errorf("%d bytes followed, %v", len(rest), err)
					}
					if got := response.Trailer.Get("X-Sum"); chunked && got != "12" {
						t.Errorf("trailer %q, want 12", got)
					}
				})
			}
		}
	}
}

// If the backend closes the connection before the end of a body, the client must notice it. So neither the HTTP
// message nor the compressed data may look complete.
func TestCompressedBodyIsCutOff(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for _, size := range []int{0, 10, 5000, 300_000} {
		for _, framing := range []string{"Content-Length: 1000000", "Transfer-Encoding: chunked"} {
			backend := gatewaytest.TCP(t, func(conn net.Conn) {
				defer conn.Close()
				bufio.NewReader(conn).ReadString('\n')
				fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n%s\r\n\r\n", framing)
				if framing[0] == 'T' {
					fmt.Fprintf(conn, "%x\r\n", 1_000_000)
				}
				io.WriteString(conn, document(size))
			})
			f.Put("gateway/routes/r", fmt.Sprintf(compressed, backend))
			for _, coding := range []string{"gzip", "zstd"} {
				for _, version := range []string{"1.0", "1.1"} {
					conn, err := net.Dial("tcp", f.Address)
					if err != nil {
						t.Fatal(err)
					}
					defer conn.Close()
					fmt.Fprintf(conn, "GET / HTTP/%s\r\nHost: h\r\nAccept-Encoding: %s\r\n\r\n", version, coding)
					response, err := http.ReadResponse(bufio.NewReader(conn), nil)
					if err != nil {
						continue // the connection was closed before the head of the response
					}
					if response.StatusCode == 502 { // the gateway had not sent a response yet
						continue
					}
					received, err := io.ReadAll(response.Body)
					if err == nil { // in HTTP/1.0, a closed connection ends the body, so the gateway must reset the connection instead
						t.Errorf("%d bytes, %s, %s, HTTP/%s: the message has an end", size, framing, coding, version)
					}
					if data, err := decoder(coding, bytes.NewReader(received)); err == nil && len(received) > 0 {
						if _, err = io.ReadAll(data); err == nil {
							t.Errorf("%d bytes, %s, %s, HTTP/%s: the data has an end", size, framing, coding, version)
						}
					}
				}
			}
		}
	}
}

// The section gateway/config/compression also applies to responses without a route. A route can switch off
// compression for its own responses.
func TestCompressionOfAllRoutes(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/compression", `{"algorithms":["gzip"],"minSize":"1B"}`)
	f.Put("gateway/routes/all", fmt.Sprintf(`{"path":"/all","respond":{"body":%q}}`, document(3000)))
	f.Put("gateway/routes/not", fmt.Sprintf(`{"path":"/not","respond":{"body":%q},"compression":{"enabled":false}}`, document(3000)))
	for path, want := range map[string]string{"/all": "gzip", "/not": "", "/missing": "gzip"} {
		a := f.Get(path, "Accept-Encoding: gzip, zstd")
		if got := a.Header.Get("Content-Encoding"); got != want {
			t.Errorf("%s: Content-Encoding %q, want %q", path, got, want)
		}
		if a.Body = decoded(a, t); path == "/missing" {
			a.WantProblem(t, 404, "no_route")
		} else if a.Body != document(3000) {
			t.Errorf("%s: wrong body", path)
		}
	}
	tag := f.Get("/all", "Accept-Encoding: gzip").Header.Get("ETag")
	if a := f.Get("/all", "Accept-Encoding: gzip", "If-None-Match: "+tag); a.StatusCode != 304 || a.Header.Get("ETag") != tag {
		t.Errorf("If-None-Match %s: got %d %s, want 304 with this tag", tag, a.StatusCode, a.Header.Get("ETag"))
	}
	f.Delete("gateway/config/compression")
	if a := f.Get("/all", "Accept-Encoding: gzip"); a.Header.Get("Content-Encoding") != "" || a.Header.Get("Vary") != "" {
		t.Errorf("without the section: %v", a.Header)
	}
}
