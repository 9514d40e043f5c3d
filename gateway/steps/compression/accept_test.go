package compression_test

import (
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/compression"
)

func TestCodingOfClient(t *testing.T) {
	preferGzip := &spec.Compression{Algorithms: []string{"gzip", "zstd"}}
	onlyZstd := &spec.Compression{Algorithms: []string{"zstd"}}
	for _, tt := range []struct {
		accept, want string
		settings     *spec.Compression
	}{
		{accept: "gzip, deflate, br, zstd", want: "zstd"},
		{accept: "gzip, deflate, br, zstd", want: "gzip", settings: preferGzip},
		{accept: "gzip, deflate, br", want: "gzip"},
		{accept: "gzip, deflate, br", want: "identity", settings: onlyZstd},
		{accept: "GZip", want: "gzip"},
		{accept: "x-gzip", want: "gzip"},
		{accept: "", want: "identity"},
		{accept: "br", want: "identity"},
		{accept: "gzipped", want: "identity"},
		// Weights.
		{accept: "gzip;q=1.0, zstd;q=0.5", want: "gzip"},
		{accept: "gzip ; Q=0.999 , zstd;q=1", want: "zstd"},
		{accept: "gzip;q=0", want: "identity"},
		{accept: "gzip;q=0.000, zstd;q=0.001", want: "zstd"},
		{accept: "gzip;q=2", want: "identity"},
		{accept: "gzip;q=0.1234", want: "identity"},
		{accept: "gzip;q=yes", want: "identity"},
		{accept: "gzip;level=1", want: "identity"},
		// The coding "identity" means no compression.
		{accept: "identity", want: "identity"},
		{accept: "identity;q=0, gzip;q=0.1", want: "gzip"},
		{accept: "identity;q=0.5, gzip;q=0.4", want: "identity"},
		{accept: "identity, gzip", want: "gzip"},
		// The wildcard "*".
		{accept: "*", want: "gzip"},
		{accept: "*", want: "identity", settings: onlyZstd},
		{accept: "*;q=0", want: "identity"},
		{accept: "gzip;q=0, *", want: "identity"},
		{accept: "zstd, *;q=0", want: "zstd"},
		{accept: "identity;q=1, *;q=0", want: "identity"},
	} {
		var x exchange.Exchange
		x.Request.Fields.Add("Accept-Encoding", []byte(tt.accept))
		compression.NewPolicy(tt.settings, &spec.Compression{}).Request().Request(&x)
		if x.Coding != tt.want {
			t.Errorf("Accept-Encoding %q: got %s, want %s", tt.accept, x.Coding, tt.want)
		}
	}
	var x exchange.Exchange
	x.Request.Fields.Add("Accept-Encoding", []byte("br"))
	x.Request.Fields.Add("accept-encoding", []byte("gzip"))
	if compression.NewPolicy(nil, &spec.Compression{}).Request().Request(&x); x.Coding != "gzip" {
		t.Errorf("on two lines: got %s, want gzip", x.Coding)
	}
}

// A route inherits the settings of the section gateway/config/compression, except for the fields that it sets itself.
// If a route has settings of its own, the section can't disable compression for it.
func TestSettings(t *testing.T) {
	off, on := false, true
	for _, tt := range []struct {
		name     string
		own, all *spec.Compression
		enabled  bool
		coding   string // for a client that accepts gzip and zstd
	}{
		{"nothing", nil, nil, false, ""},
		{"section", nil, &spec.Compression{Algorithms: []string{"gzip"}}, true, "gzip"},
		{"route", &spec.Compression{}, nil, true, "zstd"},
		{"both", &spec.Compression{MinSize: 1}, &spec.Compression{Algorithms: []string{"gzip"}}, true, "gzip"},
		{"both set the same field", &spec.Compression{Algorithms: []string{"zstd"}}, &spec.Compression{Algorithms: []string{"gzip"}}, true, "zstd"},
		{"disabled for the route", &spec.Compression{Enabled: &off}, &spec.Compression{}, false, ""},
		{"disabled section", nil, &spec.Compression{Enabled: &off}, false, ""},
		{"disabled section with values for a route", &spec.Compression{}, &spec.Compression{Enabled: &off, Algorithms: []string{"gzip"}}, true, "gzip"},
		{"enabled", &spec.Compression{Enabled: &on}, nil, true, "zstd"},
	} {
		p := compression.NewPolicy(tt.own, tt.all)
		request, response := p.Request(), p.Response()
		if got := response.Response != nil; got != tt.enabled {
			t.Errorf("%s: enabled %t, want %t", tt.name, got, tt.enabled)
			continue
		}
		if !tt.enabled {
			continue
		}
		var x exchange.Exchange
		x.Request.Fields.Add("Accept-Encoding", []byte("gzip, zstd"))
		if request.Request(&x); x.Coding != tt.coding {
			t.Errorf("%s: got %s, want %s", tt.name, x.Coding, tt.coding)
		}
	}
}

// endless is a response body whose method Read panics. It checks that the body is not read before the head of the
// response was sent.
type endless struct{}

func (endless) Read([]byte) (int, error) { panic("read before the head was sent") }
func (endless) Close() error             { return nil }

// The number of bodies that are compressed while they arrive is limited, since each needs an encoder.
func TestStreamsAreLimited(t *testing.T) {
	respond := func() (x *exchange.Exchange, coded bool) {
		x = new(exchange.Exchange)
		x.Request.Method = "GET"
		x.Request.Fields.Add("Accept-Encoding", []byte("gzip"))
		x.Respond(200, "text/plain", nil)
		x.Response.Body, x.Response.ContentLength = endless{}, -1
		compression.NewPolicy(nil, &spec.Compression{}).Response().Response(x)
		return x, x.Response.Fields.Has("Content-Encoding")
	}
	var open []*exchange.Exchange
	count := 0
	for range 300 {
		x, coded := respond()
		if open = append(open, x); coded {
			count++
		}
	}
	if count != 256 {
		t.Errorf("%d of 300 streams are compressed, want 256", count)
	}
	for _, x := range open {
		x.Finish(nil)
	}
	x, coded := respond()
	if x.Finish(nil); !coded {
		t.Error("ended streams still count")
	}
}
