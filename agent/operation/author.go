package operation

import (
	"context"
	"net"
	"net/http"
	"os/user"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"grapevine/agent/operation/localuser"
	"grapevine/kv"
)

// AuthorHeader contains the author of a forwarded request. It is only used for requests from other nodes
// (Peers).
const AuthorHeader = "Grapevine-Author"

// UserHeader carries the user name that a client on TCP claims. It is not verified, and the author of a write
// marks it as unverified.
const UserHeader = "Grapevine-User"

// isUser reports whether a user name may be added to an author: it has at most 64 characters, and none with
// which it could imitate another part of the author.
func isUser(name string) bool {
	return utf8.RuneCountInString(name) <= 64 && userName.MatchString(name)
}

// userName does not limit the length, because a repeat count would make the compiled expression 64 times as
// large and slow down each start of the program.
var userName = regexp.MustCompile(`^[\pL\pN._@\\+-]+$`)

// AuthorKey is the context key of a connection's author, set by ConnContext.
type AuthorKey struct{}

// ConnKey is the context key of the connection itself without its wrappers, set by ConnContext.
type ConnKey struct{}

// UserKey is the context key of the FindUser of a connection, set by ConnContext.
type UserKey struct{}

// FindUser returns the user at the other end of a loopback connection.
type FindUser func() (uid int, found bool)

// ConnContext is for the servers of an API. It determines the author and the user once for each connection.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	if wrapped, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = wrapped.NetConn()
	}
	// The lookup waits for the first request that needs it, because this function delays the next Accept.
	findUser := sync.OnceValues(func() (int, bool) { return localuser.Of(conn) })
	ctx = context.WithValue(ctx, UserKey{}, FindUser(findUser))
	ctx = context.WithValue(ctx, AuthorKey{}, peerName(conn))
	return context.WithValue(ctx, ConnKey{}, conn)
}

// MayOpen reports whether the client on loopback is known to be a user who may open the node's unix socket. socket is ""
// if the node has none.
func (c *Call) MayOpen(socket string) bool {
	findUser, ok := c.R.Context().Value(UserKey{}).(FindUser)
	if !ok {
		return false
	}
	uid, found := findUser()
	return found && localuser.MayOpen(uid, socket)
}

// By returns the value of kv.Txn.By for the request: its author, and the node that received it.
func (c *Call) By() string {
	if c.Listener == Peers { // the first node has added its name
		return c.R.Header.Get(AuthorHeader)
	}
	return kv.ByOn(c.Author(), c.Node.Name())
}

// Author returns who sent the request. Names of users contain no colon, so no token can be mistaken for a user.
func (c *Call) Author() string {
	switch {
	case c.Listener == Peers:
		author, _ := kv.AuthorOf(c.R.Header.Get(AuthorHeader))
		return author
	case c.Token != nil && c.Token.Hash == "":
		return "cert:" + c.Token.Name
	case c.Token != nil:
		return "token:" + c.Token.Name
	}
	author := Author(c.R.Context())
	if user := c.R.Header.Get(UserHeader); c.Listener == TCP && isUser(user) {
		author += " (unverified: " + user + ")"
	}
	return author
}

// Author returns the author of the request in ctx, or "" if it is unknown.
func Author(ctx context.Context) string {
	name, _ := ctx.Value(AuthorKey{}).(string)
	return name
}

// HostOf returns the address without its port, which differs for each connection.
func HostOf(address string) string {
	return address[:max(strings.LastIndexByte(address, ':'), 0)]
}

// peerUID returns the user id of the peer according to the kernel, so it can't be forged.
func peerUID(conn *net.UnixConn) (uid int, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	if controlErr := raw.Control(func(fd uintptr) { uid, err = uidOfPeer(int(fd)) }); controlErr != nil {
		return 0, controlErr
	}
	return uid, err
}

func peerName(conn net.Conn) string {
	socket, ok := conn.(*net.UnixConn)
	if !ok {
		return "tcp:" + HostOf(conn.RemoteAddr().String())
	}
	uid, err := peerUID(socket)
	if err != nil {
		return "unix:unknown"
	}
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return "uid:" + strconv.Itoa(uid)
}

// BearerToken returns the token in the request's header "Authorization: Bearer TOKEN", or "" if there is none.
func BearerToken(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}
