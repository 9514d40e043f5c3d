package gateway_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http/httptest"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/gateway/trace"
	"grapevine/kv"
)

const exampleFile = `
config:
  tracing: {endpoint: "http://127.0.0.1:4318"}
routes:
  hello: {path: /hello, respond: {body: hello}}
`

// This gateway serves the routes of a file over HTTPS, with traces and metrics. To serve the routes of a cluster, use a
// follow.Source as Options.Source, as examples/gateway does.
func Example() {
	file, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte(exampleFile)})
	if err != nil {
		log.Fatal(err)
	}
	store, err := kv.Open(kv.Options{}) // in memory
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()

	traces := make(chan []trace.Span, 100)
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: file, Spans: func(spans []trace.Span) {
		select {
		case traces <- spans:
		default: // a slow exporter must not delay requests
		}
	}})
	if err := g.Load(); err != nil {
		log.Fatal(err)
	}
	defer g.Close()
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- g.Run(ctx) }()
	defer func() { stop(); <-stopped }()

	registry := prometheus.NewRegistry()
	registry.MustRegister(g.Collector())

	server := httptest.NewTLSServer(g) // a program calls http.ServeTLS with its certificate
	defer server.Close()
	response, err := server.Client().Get(server.URL + "/hello")
	if err != nil {
		log.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("body: %s\n", body)
	fmt.Println("span:", (<-traces)[0].Name)

	server.Close() // waits until the request has been counted
	metrics, err := registry.Gather()
	if err != nil {
		log.Fatal(err)
	}
	requests := 0.0
	for _, family := range metrics {
		if family.GetName() == "grapevine_requests_total" {
			for _, series := range family.Metric {
				requests += series.Counter.GetValue()
			}
		}
	}
	fmt.Println("requests:", requests)
	// Output:
	// body: hello
	// span: GET /hello
	// requests: 1
}
