package main

import (
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// closingNodeServer closes its server at SIGTERM, as the manual of Node advises. That waits for all open responses.
const closingNodeServer = `
const server = require('node:http').createServer((request, response) => {
  if (!request.url.endsWith('/events')) return response.end()
  response.writeHead(200, { 'Content-Type': 'text/event-stream' }).write('data: first\n\n')
}).listen(Number(process.argv[1]), '127.0.0.1')
process.on('SIGTERM', () => server.close())
`

func TestNodeServerStopsBesideAnEventStreamAtAnotherGateway(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	node, nodes := testutil.Tool(t, "node"), startCluster(t, 3)
	address := porttest.Reserve(t)
	_, port, _ := net.SplitHostPort(address)
	w := startWrapped(t, nil, "--addr", "unix://"+nodes[0].socket, "--route", "feed", "--path", "/feed/{**rest}", "--address", "http://"+address,
		"--check-http", "/", "--", node, "-e", closingNodeServer, port)
	testutil.Eventually(t, "it serves", func() bool { return nodes[1].ask(t.Context(), "GET", "/feed/", "").status == http.StatusOK })
	stream, err := http.Get("http://" + nodes[1].proxy + "/feed/events")
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Body.Close()

	w.signal(syscall.SIGTERM)
	if code := w.code(); code != 0 {
		t.Errorf("got the exit code %d, want that of the program", code)
	}
	if events, err := io.ReadAll(stream.Body); err != nil || len(events) == 0 {
		t.Errorf("got the events %q and the error %v, want a clean end", events, err)
	}
}

func TestStopAfterALeaveHasTheExitCodeOfTheProgram(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := startCluster(t, 3)
	for _, n := range nodes[1:] {
		other, _ := service(t, n.process)
		other.Log.Await(t, "msg=announced")
	}
	w, _ := service(t, nodes[0].process)
	w.Log.Await(t, "msg=announced")
	testutil.Eventually(t, "the node knows all instances", func() bool { return len(nodes[0].listed()) == len(nodes) })
	if exit, _, stderr := nodes[0].cli("leave", "--yes"); exit != 0 {
		t.Fatal(stderr)
	}
	w.Log.Await(t, "has left its cluster")
	w.signal(syscall.SIGTERM)
	if code := w.code(); code != serviceExit {
		t.Errorf("got the exit code %d, want %d: %s", code, serviceExit, w.Log)
	}
}
