// Command go-service is a service that announces itself, and drains before it stops.
//
//	go-service -listen 10.0.0.5:9000
//
// AGENT_ADDR is the address of the agent. Without it, the default addresses are tried.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"

	"grapevine/announce"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:9000", "listen address; port 0: any free port")
	address := flag.String("address", "", "URL at which the gateways reach the service (default: the listen address)")
	version := flag.String("version", "1.0.0", "version of the service")
	flag.Parse()
	if *address == "" {
		host, _, _ := net.SplitHostPort(*listen) // listening reports an invalid address
		*address = "http://" + net.JoinHostPort(cmp.Or(host, "127.0.0.1"), "{port}")
	}

	server := &http.Server{Addr: *listen, Handler: http.HandlerFunc(hello)}
	err := announce.ListenAndServe(context.Background(), server, announce.Config{
		Route:            "warehouse",
		Path:             "/warehouse/{**catch-all}",
		PathRemovePrefix: "/warehouse",
		Address:          *address,
		Version:          *version,
		Retry:            true,
	})
	if err != nil {
		log.Fatal(err)
	}
}

func hello(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintf(w, "hello from go: %s\n", r.URL.Path)
}
