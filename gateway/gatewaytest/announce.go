package gatewaytest

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/tunnel"
	"grapevine/kv"
)

// Announcer announces instances as a node does.
type Announcer struct {
	*Fixture
	T   *testing.T
	Own *kv.Own
}

const OwnNode = "node1"

func AnnounceTo(t *testing.T, f *Fixture) *Announcer {
	t.Helper()
	own, err := f.Store.Own(OwnNode)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := own.Begin(0); err != nil {
		t.Fatal(err)
	}
	return &Announcer{f, t, own}
}

func InstanceKey(name string) kv.Key { return kv.Key("gateway/instances/" + name) }

// Values returns the value of an instance's key. pairs are names and JSON values of further fields.
func Values(path, address string, pairs ...string) string {
	v := fmt.Sprintf(`{"path":%q,"address":%q`, path, address)
	for i := 0; i < len(pairs); i += 2 {
		v += fmt.Sprintf(`,%q:%s`, pairs[i], pairs[i+1])
	}
	return v + "}"
}

func (a *Announcer) Announce(name, path, address string, pairs ...string) {
	a.T.Helper()
	a.Do(a.Own.Put(InstanceKey(name), []byte(Values(path, address, pairs...))))
}

// Do waits until the change is live.
func (a *Announcer) Do(err error) {
	a.T.Helper()
	if err != nil {
		a.T.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(a.T.Context(), WaitTimeout)
	defer cancel()
	if err := a.Gateway.WaitOwned(ctx, OwnNode, a.Own.Mark()); err != nil {
		a.T.Fatal(err)
	}
}

// Listed stores a list of endpoints of the route shop, and returns its digest as JSON.
func (a *Announcer) Listed(list string) string { return a.ListedFor("shop", list) }

func (a *Announcer) ListedFor(route, list string) string {
	a.T.Helper()
	digest, parts := SplitListFor(route, list)
	for _, part := range parts {
		a.Do(a.Own.Put(part.Key, part.Value))
	}
	return digest
}

func SplitListFor(route, list string) (digest string, parts []kv.Entry) {
	at := endpoints.Location{Route: route, Digest: endpoints.Digest([]byte(list)), Owner: OwnNode}
	return strconv.Quote(at.Digest), at.Split([]byte(list))
}

// AnnounceShop announces an instance of the route shop, which removes the prefix /shop.
func (a *Announcer) AnnounceShop(id, address string, pairs ...string) {
	a.T.Helper()
	a.Announce("shop/"+id, "/shop/{**rest}", address, append(pairs, "pathRemovePrefix", `"/shop"`)...)
}

const ShopEndpoints = `[{"method":"GET","path":"/orders/{aLongParameterName}"},
	{"method":"GET","path":"/orders/export","claims":[{"type":"scope","value":"export"}]},
	{"method":"POST","path":"/orders/{id}","requireAuth":true},
	{"path":"/files/{**rest}"},{"path":"/files/private/{name}","requireAuth":true}]`

// DialFunc is a tunnel.Dialer whose tunnels never end.
type DialFunc func() (net.Conn, error)

func (d DialFunc) Dial(context.Context, string, tunnel.Protocol) (net.Conn, context.Context, error) {
	conn, err := d()
	return conn, context.Background(), err
}

// StartWithTunnel starts a gateway whose instance shop/t has a tunnel.
func StartWithTunnel(t *testing.T, dialer tunnel.Dialer) *Announcer {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	a := AnnounceTo(t, StartWith(t, store, gateway.Options{Tunnels: dialer}))
	a.Put("gateway/config/timeouts", `{"connect":"2m","timeout":"2m"}`)
	a.Do(a.Own.Put(InstanceKey("shop/t"), []byte(`{"path":"/shop","tunnel":true}`)))
	return a
}
