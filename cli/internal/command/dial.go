package command

import (
	"context"
	"net"

	"grapevine/gateway/spec"
)

// DialerOf returns the beginning of the URLs of a service, and the function that connects to it.
func DialerOf(service spec.Address, d *net.Dialer) (origin string, dial func(context.Context, string, string) (net.Conn, error)) {
	path, ok := service.Socket()
	if !ok {
		return string(service), d.DialContext
	}
	return "http://" + spec.SocketHost, func(ctx context.Context, _, _ string) (net.Conn, error) { return d.DialContext(ctx, "unix", path) }
}
