package certs

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// sketch returns a certificate that has only what a Store reads.
func sketch(name string, days int, hosts ...string) *Certificate {
	leaf := &x509.Certificate{DNSNames: hosts, NotAfter: time.Now().Truncate(time.Hour).AddDate(0, 0, days)}
	return &Certificate{Name: name, TLS: &tls.Certificate{Leaf: leaf}}
}

// After any changes, a host has its certificates by layer, then by expiry, then in the order of the layer.
func TestStoreFromChanges(t *testing.T) {
	hosts := []string{"a.test", "b.test", "*.test"}
	all := []*Certificate{
		sketch("1", 30, hosts[0]), sketch("2", 30, hosts...), sketch("3", 60, hosts[0], hosts[0]),
		sketch("4", 60, hosts[1:]...), sketch("5", 30, hosts[:2]...),
	}
	testseed.Check(t, func(t *rapid.T) {
		store, lists := NewStore(), [layers][]*Certificate{}
		for range 8 {
			layer := rapid.SampledFrom([]Layer{Keys, Files}).Draw(t, "layer")
			lists[layer] = rapid.SliceOfDistinct(rapid.SampledFrom(all), rapid.ID).Draw(t, "list")
			store.Set(layer, lists[layer])
			for _, host := range hosts {
				var want []*Certificate
				for _, list := range lists {
					for _, c := range slices.SortedStableFunc(slices.Values(list), func(a, b *Certificate) int { return b.TLS.Leaf.NotAfter.Compare(a.TLS.Leaf.NotAfter) }) {
						for _, own := range c.Hosts() {
							if own == host {
								want = append(want, c)
							}
						}
					}
				}
				if got := store.table.Load().forHost(host); !slices.Equal(got, want) {
					t.Fatalf("%s has %v, want %v", host, got, want)
				}
			}
		}
	})
}

// A client gets a usable certificate whenever one is offered for its host, and among equals the last to expire.
func TestChoiceOfAUsableCertificate(t *testing.T) {
	key := certstest.NewAuthority(t, "any").Key
	unsupported := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	hello := &tls.ClientHelloInfo{ServerName: "a.x.test", SupportedVersions: []uint16{tls.VersionTLS13}, SignatureSchemes: []tls.SignatureScheme{tls.ECDSAWithP256AndSHA256}}
	host := rapid.SampledFrom([]string{"a.x.test", "*.x.test"})
	testseed.Check(t, func(t *rapid.T) {
		var list, usable []*Certificate
		for i := range rapid.IntRange(1, 4).Draw(t, "count") {
			days := rapid.SampledFrom([]int{-1, 3, 60}).Draw(t, "days")
			c := sketch(fmt.Sprint(i), days, host.Draw(t, "name"))
			c.TLS.PrivateKey = key
			if rapid.Bool().Draw(t, "scoped") {
				c.Scope = &Scope{Hosts: []spec.Host{spec.Host(c.Hosts()[0])}}
				if rapid.Bool().Draw(t, "misnamed") {
					c.TLS.Leaf.DNSNames = []string{"other.test"}
				} else if rapid.Bool().Draw(t, "wider") {
					c.Scope.Hosts = rapid.SampledFrom([][]spec.Host{{"*.test"}, nil}).Draw(t, "scope")
				}
			}
			if rapid.Bool().Draw(t, "for clients") {
				c.TLS.Leaf.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
			} else if rapid.Bool().Draw(t, "unsupported key") {
				c.TLS.PrivateKey = unsupported
			} else if days > 0 {
				usable = append(usable, c)
			}
			list = append(list, c)
		}
		store := NewStore()
		store.Set(Keys, list)
		got, _ := store.table.Load().certificate(defaultListener, hello)
		at := slices.IndexFunc(usable, func(c *Certificate) bool { return c.TLS == got })
		if at < 0 && usable != nil {
			t.Fatal("got an unusable certificate")
		}
		for _, c := range usable {
			equal := reflect.DeepEqual(c.Scope, usable[at].Scope) && slices.Equal(c.Hosts(), usable[at].Hosts()) && c.Hosts()[0] != "other.test"
			if equal && c.TLS.Leaf.NotAfter.After(got.Leaf.NotAfter) {
				t.Fatalf("got %s, but %s expires later", usable[at].Name, c.Name)
			}
		}
		for _, c := range usable {
			if c.Hosts()[0] != "other.test" && !slices.Contains(store.Valid(defaultListener, "a.x.test"), c) {
				t.Fatalf("%s doesn't count as valid", c.Name)
			}
		}
		if standard := store.table.Load().others; slices.ContainsFunc(unscoped(usable), forServers) && !forServers(standard) {
			t.Fatalf("the default %s is only for clients", standard.Name)
		}
	})
}

func TestConnectionWithASubstituteCoversItsHosts(t *testing.T) {
	store := NewStore()
	store.Set(Keys, []*Certificate{sketch("old", -1, "a.x.test", "old.test"), sketch("wildcard", 60, "*.x.test")})
	if !store.Covers(defaultListener, "a.x.test", "b.x.test") || store.Covers(defaultListener, "a.x.test", "old.test") {
		t.Error("the hosts of the expired certificate count, not those of the one that is served")
	}
}

// Without an alarm, clients get a usable certificate on each of the next days, also those that name no host. A certificate
// for clients always causes an alarm, because clusters refer to it by its name.
func TestNoExpiryWithoutAnAlarm(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		list := []*Certificate{sketch("old", rapid.SampledFrom([]int{-1, 3}).Draw(t, "end"), "a.test"), sketch("new", 60, "a.test")}
		list[1].TLS.Leaf.NotBefore = time.Now().AddDate(0, 0, rapid.SampledFrom([]int{-5, 1, 10}).Draw(t, "start"))
		if rapid.Bool().Draw(t, "for clients") {
			list[0].TLS.Leaf.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		}
		store := NewStore()
		store.Set(Keys, list)
		needsAlarm := !forServers(list[0])
		for day := range 14 {
			at := time.Now().AddDate(0, 0, day)
			needsAlarm = needsAlarm || (!list[0].usableAt(at) && !list[1].usableAt(at))
		}
		if got := store.Expiring(); (got != nil) != needsAlarm {
			t.Fatalf("expiring: %v, want an alarm: %t", got, needsAlarm)
		}
		got, _ := store.table.Load().certificate(defaultListener, &tls.ClientHelloInfo{})
		if !needsAlarm && time.Now().After(got.Leaf.NotAfter) {
			t.Fatal("the default has expired")
		}
	})
}

func TestStoreChangeSkipsOtherCertificates(t *testing.T) {
	const n = 2000
	var list []*Certificate
	for i := range n {
		list = append(list, sketch(fmt.Sprint(i), 30, fmt.Sprintf("h%d.test", i)))
	}
	store := NewStore()
	store.Set(Keys, list)
	list[n/2] = sketch("new", 1, "new.test")
	var expiring []Status
	bytes := testutil.Allocated(func() {
		store.Set(Keys, list)
		expiring = store.Expiring()
	})
	if len(expiring) != 1 || expiring[0].Name != "new" || !store.FirstExpiry().Equal(expiring[0].NotAfter) {
		t.Errorf("expiring: %+v, the first on %v; want only the new certificate", expiring, store.FirstExpiry())
	}
	if bytes > 40*n { // copies of the list take 16 bytes for each
		t.Errorf("one change and a check of the expiry allocate %d bytes for each certificate, want at most 40", bytes/n)
	}
}

func TestNewFileLeavesTheOthersAlone(t *testing.T) {
	watch(t, func(w *watched) {
		add := func(i int) {
			pair := w.ca.Issue(w.T, fmt.Sprintf("h%d.test", i))
			w.write(fmt.Sprintf("h%02d.pem", i), pair.CertPEM(), pair.KeyPEM())
		}
		const n = 50
		for i := range n {
			add(i)
		}
		first := testutil.Allocated(func() { w.use(Location{Directory: w.dir}) })
		before := w.store.layers[Files]
		add(n)
		second := testutil.Allocated(w.check)
		if now := w.store.layers[Files]; len(now) != n+1 || !slices.Equal(now[:n], before) {
			w.Errorf("got %d certificates, want the same %d and a new one", len(now), n)
		}
		if lines := strings.Count(w.log.String(), "certificate is in use"); lines != n+1 {
			w.Errorf("the log names %d certificates, want %d", lines, n+1)
		}
		if second > first*2/3 {
			w.Errorf("one more file allocates %d bytes, and all files %d: want that they are not decoded again", second, first)
		}
	})
}

func TestPrepareGrowsWithTheLocations(t *testing.T) {
	dir := t.TempDir()
	each := func(n int) uint64 {
		var locations []Location
		for i := range n {
			locations = append(locations, Location{Cert: fmt.Sprintf("%s/%d.pem", dir, i)})
		}
		return testutil.Allocated(func() { NewWatcher(NewStore(), nil).Prepare(locations) }) / uint64(n)
	}
	if few, many := each(200), each(2000); many > 2*few {
		t.Errorf("a location allocates %d bytes among 200, and %d among 2,000", few, many)
	}
}
