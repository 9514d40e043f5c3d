package cors_test

import (
	"testing"

	"grapevine/gateway/exchange"
)

// BenchmarkPolicy adds the CORS headers to a typical response for a page from an allowed origin.
func BenchmarkPolicy(b *testing.B) {
	steps := exchange.NewSteps(policyOf(b, `{"origins":["https://app.example.com","https://*.example.com"],"credentials":true}`).Response())
	request := fieldsOf([]string{"Host: a", "Accept: */*", "Origin: https://x.example.com"})
	response := fieldsOf([]string{"Content-Type: text/html", "Date: x", "Vary: Accept-Encoding", "Etag: x"})
	var x exchange.Exchange
	x.Use(new(exchange.Memory))
	b.ReportAllocs()
	for b.Loop() {
		x.Request.Fields = request
		x.Response.Status = 200
		x.Response.Fields = append(x.Response.Fields[:0], response...)
		steps.Respond(&x)
	}
}
