package dnsprovider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/miekg/dns"
)

// exchange sends a message to a server, which is HOST or HOST:PORT. It may return a response together with an error, for
// example if the signature is invalid.
func exchange(ctx context.Context, client *dns.Client, server string, message *dns.Msg) (*dns.Msg, error) {
	conn, err := client.DialContext(ctx, withPort(server))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })() // the library only uses the deadline of a context
	response, _, err := client.ExchangeWithConnContext(ctx, message, conn)
	if failed, ok := errors.AsType[*net.OpError](err); ok {
		return nil, cmp.Or(ctx.Err(), failed.Err) // without the local port, so that a repeated failure has the same text
	}
	return response, err
}

func withPort(server string) string {
	if _, _, err := net.SplitHostPort(server); err == nil {
		return server
	}
	return net.JoinHostPort(strings.Trim(server, "[]"), "53")
}

func codeName(code int) string { return cmp.Or(dns.RcodeToString[code], fmt.Sprint("code ", code)) }
