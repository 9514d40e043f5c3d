// Command go-tunnel is a service that listens on no port. It gets its requests through a tunnel.
//
// AGENT_ADDR is the address of the agent. Without it, the default addresses are tried. An agent on another host also
// requires a token in ANNOUNCE_TOKEN.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"

	"grapevine/announce"
)

func main() {
	err := announce.ServeTunnel(context.Background(), http.HandlerFunc(hello), announce.Config{
		Route: "billing",
		Path:  "/billing/{**rest}",
		Token: os.Getenv("ANNOUNCE_TOKEN"),
		Retry: true,
	})
	if err != nil {
		log.Fatal(err)
	}
}

func hello(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintf(w, "hello from go: %s\n", r.URL.Path)
}
