package bootstrap

import (
	"net"
	"net/http"
	"sync"

	"grapevine/agent/cluster/mux"
	"grapevine/agent/nodeauth"
)

// serve responds to other nodes until stop returns. TLS needs a certificate, so it uses the certificate of a cluster that exists only
// in memory.
func (b *Bootstrap) serve(port *Listener) (stop func(), err error) {
	id, err := nodeauth.Bootstrap(nodeauth.Options{Node: b.o.ID, Insecure: b.o.Insecure})
	if err != nil {
		return nil, err
	}
	m := mux.New(mux.Options{Listener: &loan{port, make(chan struct{})}, Dial: b.o.Dial, Handshaker: id})
	routes := http.NewServeMux()
	routes.Handle("POST "+Path, b)
	server, listener := nodeauth.NewHTTPServer(routes), m.Listener(nodeauth.ProtocolJoin)
	var serving sync.WaitGroup
	serving.Go(func() { _ = m.Serve() }) // an error of the port appears again when the member uses it
	serving.Go(func() { _ = server.Serve(listener) })
	return func() {
		_ = m.Close()
		_ = server.Close()
		serving.Wait()
	}, nil
}

// Listener is the node's port, which Meet uses before the node is a member. Only one goroutine may accept at a time.
type Listener struct {
	net.Listener
	// pending gets the result of an Accept that a loan has begun. Its goroutine ends with the next connection, or when
	// the Listener is closed.
	pending chan accepted
}

type accepted struct {
	conn net.Conn
	err  error
}

// Accept returns the next connection.
func (l *Listener) Accept() (net.Conn, error) {
	if l.pending == nil {
		return l.Listener.Accept()
	}
	a := <-l.pending
	l.pending = nil
	return a.conn, a.err
}

// loan is a Listener that stays open when the loan is closed.
type loan struct {
	*Listener
	closed chan struct{}
}

func (l *loan) Accept() (net.Conn, error) {
	if l.pending == nil {
		result := make(chan accepted, 1)
		l.pending = result
		go func() {
			conn, err := l.Listener.Listener.Accept()
			result <- accepted{conn, err}
		}()
	}
	select {
	case a := <-l.pending:
		l.pending = nil
		return a.conn, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *loan) Close() error {
	close(l.closed)
	return nil
}
