package block_test

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/auth/block"
	"grapevine/internal/testing/testseed"
	"grapevine/kv"
)

// fixture is a list that follows a store.
type fixture struct {
	block.List
	store *kv.Store
}

func newFixture(t testing.TB) *fixture {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return &fixture{List: block.List{Now: time.Now}, store: store}
}

func (f *fixture) write(t testing.TB, ops ...kv.Op) {
	t.Helper()
	commit, result, err := f.store.View().Resolve(kv.Txn{Then: ops})
	if err == nil && len(result.Changed) > 0 {
		err = f.store.Merge(commit)
	}
	if err != nil {
		t.Fatal(err)
	}
	f.Read(f.store.View())
}

// The index agrees with a search of all blocks, for nested ranges of both families that are replaced, are removed and end.
func TestFindAgreesWithASearch(t *testing.T) {
	f, random := newFixture(t), testseed.Random(t, 2)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	f.Now = func() time.Time { return now }
	address := func() netip.Addr {
		if random.IntN(2) == 0 {
			return netip.AddrFrom4([4]byte{3: byte(random.IntN(64))})
		}
		return netip.AddrFrom16([16]byte{15: byte(random.IntN(64))})
	}
	ends := map[netip.Prefix]time.Time{}
	for range 1000 {
		now = now.Add(time.Second)
		a := address()
		clients := netip.PrefixFrom(a, a.BitLen()-random.IntN(6)).Masked()
		if random.IntN(4) == 0 {
			delete(ends, clients)
			f.write(t, kv.Delete(block.Key(clients)))
		} else {
			ends[clients] = now.Add(time.Duration(random.IntN(30)) * time.Second)
			f.write(t, block.Entry{Until: ends[clients]}.Put(clients))
		}
		client := address()
		want := now
		for clients, end := range ends {
			if clients.Contains(client) && end.After(want) {
				want = end
			}
		}
		for _, form := range []netip.Addr{client, netip.AddrFrom16(client.As16()), client.WithZone("eth0")} {
			got := f.Find(form)
			if (got != nil) != want.After(now) || (got != nil && !got.Until.Equal(want)) {
				t.Fatalf("at %v, Find(%v) = %+v, want the end %v", now, form, got, want)
			}
		}
		if got := f.Find(netip.Addr{}); got != nil {
			t.Fatalf("a client without an address has the block %+v", got)
		}
	}
}

func TestEndExchanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, client := newFixture(t), netip.MustParseAddr("192.0.2.1")
		clients := netip.MustParsePrefix("192.0.2.0/24")
		rounds := make(chan bool, 1000)
		go f.EndExchanges(t.Context(), func(match func(any, netip.Addr) bool) {
			rounds <- match(nil, client) && !match(nil, netip.IPv6Loopback())
		})
		time.Sleep(time.Hour)
		if len(rounds) != 0 {
			t.Errorf("%d rounds without blocks", len(rounds))
		}
		began := time.Now()
		f.write(t, block.Entry{Until: began.Add(2 * time.Hour)}.Put(clients))
		if !<-rounds || time.Since(began) > time.Second {
			t.Errorf("the first round came after %v, or did not match only the client", time.Since(began))
		}
		time.Sleep(time.Hour)
		if n := len(rounds); n < 55 || n > 70 {
			t.Errorf("%d rounds in an hour, want about one each minute", n)
		}
		f.write(t, kv.Delete(block.Key(clients)))
		time.Sleep(time.Second)
		if !f.AbortedSince(client, began) || f.AbortedSince(client, time.Now()) {
			t.Error("after the removal, exactly the earlier exchanges must count as recalled")
		}
		time.Sleep(time.Hour)
		if f.AbortedSince(client, began) {
			t.Error("the client is never forgotten")
		}
	})
}

func BenchmarkList(b *testing.B) {
	for _, n := range []int{0, 10_000} {
		f, entry := newFixture(b), block.Entry{Until: time.Now().Add(time.Hour)}
		address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}) }
		ops := []kv.Op{kv.Put("app/a", nil)}
		for i := range n {
			ops = append(ops[:i], entry.Put(netip.PrefixFrom(address(2*i), 32)))
		}
		f.write(b, ops...)
		b.Run(fmt.Sprintf("admit/blocks=%d", n), func(b *testing.B) {
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				f.Find(address(i*7919%10_000*2 + 1))
			}
		})
		b.Run(fmt.Sprintf("write/blocks=%d", n), func(b *testing.B) {
			for b.Loop() {
				f.write(b, entry.Put(netip.PrefixFrom(address(0), 32)))
			}
		})
	}
}
