package ipfilter_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"grapevine/gateway/auth/ipfilter"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
)

func accepts(step exchange.Step, client netip.Addr) bool {
	x := new(exchange.Exchange)
	x.Request.Client = client
	return step.Request == nil || step.Request(x)
}

func TestFilter(t *testing.T) {
	var f ipfilter.Filter
	if f.Step().Request != nil {
		t.Error("a filter without lists has a step")
	}
	f.Add([]spec.CIDR{"10.0.0.0/8", "fe80::/10", "2001:db8::7"}, []spec.CIDR{"10.9.0.0/16"})
	f.Add(nil, []spec.CIDR{"10.8.0.1"})
	step := f.Step()
	for client, want := range map[string]bool{
		"10.0.0.0": true, "10.255.255.255": true, "9.255.255.255": false, "11.0.0.0": false,
		"10.9.1.1": false, "10.8.0.1": false, "10.8.0.2": true,
		"::ffff:10.1.1.1": true, "::ffff:10.9.1.1": false, "::10.1.1.1": false,
		"fe80::1%eth0": true, "2001:db8::7": true, "2001:db8::8": false,
	} {
		if got := accepts(step, netip.MustParseAddr(client)); got != want {
			t.Errorf("%s: accepted %t, want %t", client, got, want)
		}
	}
	if accepts(step, netip.Addr{}) {
		t.Error("a client with an unknown address is accepted")
	}
}

// The filter decides as a linear search does.
func TestFilterEqualsLinearSearch(t *testing.T) {
	address := rapid.Custom(func(t *rapid.T) netip.Addr {
		if rapid.Bool().Draw(t, "IPv6") {
			return netip.AddrFrom16([16]byte{0xfd, 15: rapid.Byte().Draw(t, "last")})
		}
		return netip.AddrFrom4([4]byte{10, 3: rapid.Byte().Draw(t, "last")})
	})
	list := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) spec.CIDR {
		a := address.Draw(t, "address")
		return spec.CIDR(netip.PrefixFrom(a, a.BitLen()-rapid.IntRange(0, 9).Draw(t, "bits")).Masked().String())
	}), 1, 8)
	testseed.Check(t, func(t *rapid.T) {
		var f ipfilter.Filter
		var allow, deny [][]spec.CIDR
		for i := range 2 {
			allow, deny = append(allow, list.Draw(t, fmt.Sprint("allow", i))), append(deny, list.Draw(t, fmt.Sprint("deny", i)))
			f.Add(allow[i], deny[i])
		}
		client := address.Draw(t, "client")
		in := func(list []spec.CIDR) bool {
			return slices.ContainsFunc(list, func(c spec.CIDR) bool { return c.Prefix().Contains(client) })
		}
		if want := in(allow[0]) && in(allow[1]) && !in(deny[0]) && !in(deny[1]); accepts(f.Step(), client) != want {
			t.Errorf("%s: accepted %t", client, !want)
		}
	})
}
