package protocols_test

import (
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/badhttp"
)

func TestAllProtocolsRefuseTheSameRequests(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", gatewaytest.Backend(t, "b")))
	get := badhttp.Get()
	post := badhttp.With(get, ":method: POST", "trailer: x")
	malformed := func(got string) bool { return strings.HasPrefix(got, "400 ") || strings.HasPrefix(got, "reset ") }
	for protocol, send := range f.Protocols(t) {
		rows := badhttp.HTTP2Requests()
		if protocol == "1.1" {
			rows = badhttp.Heads()
		}
		for _, row := range rows {
			got := send(row.Fields, nil)
			switch {
			case got == row.Want, row.Want == "reset" && malformed(got):
			case protocol == "3" && strings.HasPrefix(row.Want, "400 ") && malformed(got): // by quic-go
			case protocol == "3" && row.Name == "head above 64 KiB" && got == "431": // by quic-go, without a body
			case protocol == "3" && (row.Name == "two lengths" || row.Name == "empty length") && got == "200": // quic-go removes them
			default:
				t.Errorf("HTTP/%s, %s: got %s, want %s", protocol, row.Name, got, row.Want)
			}
		}
		for name, trailers := range map[string][]string{
			"trailers above 8 KiB": {"x: " + strings.Repeat("a", 8<<10)},
			"101 trailers":         slices.Repeat([]string{"x: a"}, 101),
		} {
			if got := send(post, trailers); !malformed(got) {
				t.Errorf("HTTP/%s, %s: got %s", protocol, name, got)
			}
		}
		for name, row := range map[string]struct{ fields, trailers []string }{
			"long path":     {badhttp.With(get, ":path: /"+strings.Repeat("a", 8000)), nil},
			"long method":   {badhttp.With(get, ":method: "+strings.Repeat("A", 32)), nil},
			"large head":    {badhttp.With(get, "x: "+strings.Repeat("a", 60<<10)), nil},
			"99 fields":     {append(badhttp.Get(), slices.Repeat([]string{"x: a"}, 99)...), nil},
			"only Host":     {badhttp.With(get, ":authority", "host: a.example"), nil},
			"long trailers": {post, []string{"x: " + strings.Repeat("a", 8000)}},
		} {
			if got := send(row.fields, row.trailers); got != "200" {
				t.Errorf("HTTP/%s, %s: got %s, want 200", protocol, name, got)
			}
		}
	}
}
