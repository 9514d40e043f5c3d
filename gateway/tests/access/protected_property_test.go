package access_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// These are the fields with which a modelRoute says who may use it.
const (
	noAccessRule = ""
	publicAccess = "allowAnonymous: true"
	keyAccess    = "credentials: {apiKey: {}}"
	officeAccess = "ipAllowList: [10.0.0.0/8]"
	privateOnly  = "listeners: [internal]"
	disabledKey  = keyAccess + ", enabled: false"
)

// modelRoute is a generated route.
type modelRoute struct {
	id, host, method, backend, access string
	prefix                            string // "" for a catch-all
	below                             bool   // its path ends in {**r}
}

func (r modelRoute) depth() int    { return strings.Count(r.prefix, "/") }
func (r modelRoute) exists() bool  { return r.access != privateOnly && r.access != disabledKey }
func (r modelRoute) isGuard() bool { return r.access != noAccessRule && r.access != publicAccess }

// fields returns the route in YAML, without its braces.
func (r modelRoute) fields() string {
	path := r.prefix
	if r.below {
		path += "/{**r}"
	}
	return fmt.Sprintf("path: %q, hosts: [%s], methods: [%s], backends: [%q], transforms: {response: {set: {X-Route: %s}}}, %s",
		path, r.host, r.method, r.backend, r.id, r.access)
}

// randomRoutes returns routes of which no two have the same host and path. Those with the same prefix don't contradict each other.
func randomRoutes(random *rand.Rand, backends []string) (routes []modelRoute) {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	accessAt := map[string]string{}
	for i := range 7 {
		r := modelRoute{id: fmt.Sprint("r", i), host: pick("", "", "one.test", "two.test"), method: pick("", "", "", "POST")}
		r.backend, r.prefix = pick(backends[0], backends[0], backends[1]), pick("", "", "/a", "/a", "/a/b", "/a/b/c", "/d")
		r.below = r.prefix == "" || random.IntN(3) > 0
		if accessAt[r.prefix] == "" {
			accessAt[r.prefix] = pick(keyAccess, keyAccess, officeAccess, publicAccess, publicAccess, privateOnly, disabledKey)
		}
		r.access = pick(noAccessRule, accessAt[r.prefix])
		if !slices.ContainsFunc(routes, func(o modelRoute) bool { return o.host == r.host && o.prefix == r.prefix && o.below == r.below }) {
			routes = append(routes, r)
		}
	}
	return routes
}

// modelRequest is a request of a stranger.
type modelRequest struct{ method, host, path string }

// send returns the id of the route that serves the request, or else its status.
func (q modelRequest) send(f *gatewaytest.Fixture) string {
	a := f.Ask(q.method, q.path, "Host: "+q.host, "Content-Length: 0")
	if a.StatusCode == 200 {
		return a.Header.Get("X-Route")
	}
	return fmt.Sprint(a.StatusCode)
}

func (q modelRequest) isOnHostOf(r modelRoute) bool { return r.host == "" || r.host == q.host }

// isBelow reports whether the request has the method of r, and its path or one below it.
func (q modelRequest) isBelow(r modelRoute) bool {
	return strings.HasPrefix(q.path+"/", r.prefix+"/") && (r.method == "" || r.method == q.method)
}

func (q modelRequest) matches(r modelRoute) bool {
	return r.exists() && q.isOnHostOf(r) && q.isBelow(r) && (r.below || q.path == r.prefix)
}

// concerns reports whether r says who may send a request that winner serves on the same host.
func (q modelRequest) concerns(r, winner modelRoute) bool {
	isInside := r.depth() > 0 && r.depth() <= winner.depth() && r.host == winner.host
	switch {
	case r.access == noAccessRule || (winner.access == publicAccess && r.depth() <= winner.depth()):
		return false
	case r.access == privateOnly:
		return q.isBelow(r) && r.backend == winner.backend && r.depth() > 0
	case r.access == publicAccess:
		return q.matches(r) && (r.backend == winner.backend || isInside)
	}
	return q.isBelow(r) && q.isOnHostOf(r) && (r.backend == winner.backend || isInside)
}

// isProtected is the rule of docs/guides/protect.md, for a request that the open route winner matches best.
func (q modelRequest) isProtected(routes []modelRoute, winner modelRoute) bool {
	rivals := slices.DeleteFunc(slices.Clone(routes), func(r modelRoute) bool { return !q.concerns(r, winner) })
	slices.SortFunc(rivals, func(a, b modelRoute) int { return b.depth() - a.depth() })
	publicDepth, isRepeated := 0, false
	if winner.access == publicAccess {
		publicDepth = winner.depth()
	}
	for _, rival := range rivals {
		if rival.access == publicAccess {
			publicDepth = max(publicDepth, rival.depth())
			break
		}
		isRepeated = isRepeated || slices.ContainsFunc(routes, func(r modelRoute) bool { return q.matches(r) && r.depth() == rival.depth() })
		if rival.access != privateOnly || !isRepeated {
			return true
		}
	}
	return winner.host == "" && slices.ContainsFunc(routes, func(r modelRoute) bool {
		isOnOtherHost := r.isGuard() && r.access != privateOnly && !q.isOnHostOf(r)
		return isOnOtherHost && r.backend == winner.backend && q.isBelow(r) && r.depth() > publicDepth
	})
}

// The gateway without any access rule says which route matches a request best, and so what the request got before paths were protected.
func TestStrangersReachNoProtectedPath(t *testing.T) {
	backends := []string{gatewaytest.Backend(t, "x"), gatewaytest.Backend(t, "y")}
	var requests []modelRequest
	for _, path := range []string{"/", "/ab", "/a", "/a/x", "/a/b", "/a/b/x", "/a/b/c", "/a/b/c/x", "/d", "/d/x"} {
		for _, host := range []string{"one.test", "two.test", "other.test"} {
			requests = append(requests, modelRequest{"GET", host, path}, modelRequest{"POST", host, path})
		}
	}
	stored, unguarded := gatewaytest.Start(t, ""), gatewaytest.Start(t, "") // each seed changes the routes of the previous one
	protected := 0
	seeds := uint64(100)
	if testutil.Short() {
		seeds = 20
	}
	for seed := range testseed.Each(t, seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			routes := randomRoutes(random, backends)
			var file strings.Builder
			for _, i := range random.Perm(7) {
				id := fmt.Sprint("r", i)
				value, open := id, id
				if at := slices.IndexFunc(routes, func(r modelRoute) bool { return r.id == id }); at >= 0 {
					r := routes[at]
					value += " " + r.fields()
					fmt.Fprintf(&file, "  %s: {%s}\n", id, r.fields())
					if r.exists() {
						r.access = noAccessRule
						open += " " + r.fields()
					}
				}
				counter := kv.Put("writes", fmt.Append(nil, seed, id)) // deleting a missing key alone would be no write
				stored.Txn(append(writesOf(t, value), counter)...)
				unguarded.Txn(append(writesOf(t, open), counter)...)
				requests[random.IntN(len(requests))].send(stored) // a table must not keep what it has found for an earlier one
			}
			fromFile := gatewaytest.Start(t, "routes:\n"+file.String())
			for _, q := range requests {
				got, want := q.send(stored), q.send(unguarded)
				if other := q.send(fromFile); other != got {
					t.Fatalf("%v: got %s from the store and %s from the file\n%s", q, got, other, &file)
				}
				if at := slices.IndexFunc(routes, func(r modelRoute) bool { return r.id == want }); at >= 0 {
					if winner := routes[at]; winner.isGuard() {
						want = "401 403 404"
					} else if q.isProtected(routes, winner) {
						want = "401 403 404"
						protected++
					}
				}
				if !slices.Contains(strings.Fields(want), got) {
					t.Fatalf("%v: got %s, want %s\n%s", q, got, want, &file)
				}
			}
		})
	}
	if protected == 0 {
		t.Error("no open route has matched a protected path")
	}
}
