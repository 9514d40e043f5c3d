package consul

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/service/discoveryservice/reporttest"
	"grapevine/gateway/discovery"
	"grapevine/internal/testing/testutil"
)

// hosts knows one name, and fails for another.
type hosts struct{}

func (hosts) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if host == "failing.test" {
		return nil, &net.DNSError{Err: "server misbehaving", Name: host}
	}
	if host != "shop.test" {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return []netip.Addr{netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("::ffff:192.0.2.2"), netip.MustParseAddr("192.0.2.3")}, nil
}

func open(t *testing.T, o Options) *Source {
	t.Helper()
	o.Resolver = hosts{}
	source, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	return source
}

func environment(text string) func(string) string {
	return func(name string) string {
		_, rest, _ := strings.Cut(text, name+"=")
		value, _, _ := strings.Cut(rest, " ")
		return value
	}
}

// handler is a server in memory, for faked time and for the responses that a Consul for development never sends.
type handler http.HandlerFunc

func (h handler) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("X-Consul-Index", "1")
	h(w, r)
	return w.Result(), r.Context().Err()
}

func (h handler) watch(t *testing.T) *reporttest.Watch {
	source := open(t, Options{Address: "127.0.0.1:1", Token: "s3cret"})
	source.http.Transport = h
	return reporttest.Start(t, source, Target{Service: "shop"})
}

func entryAt(address string, port int, status string) string {
	text, _ := json.Marshal(address)
	return fmt.Sprintf(`{"Node":{"Node":"n"},"Service":{"ID":"%d","Address":%s,"Port":%[1]d},"Checks":[{"Status":%[3]q}]}`, port, text, status)
}

var oneEntry = "[" + entryAt("192.0.2.1", 80, "passing") + "]"

const allowed = `[{"Allow":true},{"Allow":true},{"Allow":true}]`

func TestResponses(t *testing.T) {
	for _, c := range []struct {
		status             int
		header, body, want string
	}{
		{500, "", "No cluster leader\n", `error: service "shop" in Consul at 127.0.0.1:1: status 500 "No cluster leader"`},
		{403, "", "s3cret\x1b is bad", `status 403 "******\x1b is bad"; check the token`},
		{429, "", "", "http_max_conns_per_client"},
		{307, "Location=http://127.0.0.1:2/", "", "redirects are not followed"},
		{200, "X-Consul-Results-Filtered-By-ACLs=true", oneEntry, "may not read all instances"},
		{200, "X-Consul-Index=", oneEntry, "no X-Consul-Index"},
		{200, "", "null", "not a JSON array"},
		{200, "", "[{}]", "no node or no ID"},
		{200, "", strings.TrimSuffix(oneEntry, "]"), `error: service "shop" in Consul at 127.0.0.1:1: response: `}, // the rest depends on Go's version
		{200, "", "[" + strings.Repeat(entryAt("192.0.2.1", 80, "passing")+",", 10_001), "more than 10000 instances"},
		{200, "", "[" + entryAt("shop.test", 80, "passing") + "," + entryAt("gone.test", 81, "critical") + "]", "[n/80 192.0.2.2:80 1 healthy]"},
		{200, "", "[" + entryAt("gone\n", 80, "passing") + "]", `[] skipped: instance n/80: address "gone\n": no such host;`},
		{200, "", "[" + entryAt("192.0.2.1", 0, "passing") + "]", "[] skipped: instance n/0: port 0"},
		{200, "", "[" + entryAt("192.0.2.1", 0, "passing") + "," + oneEntry[1:], "[n/80 192.0.2.1:80 1 healthy] skipped: instance n/0: port 0"},
		{200, "", "[" + entryAt("failing.test", 81, "passing") + "," + oneEntry[1:], `[n/80 192.0.2.1:80 1 healthy, n/81 :81 1 healthy] skipped: instance n/81: the lookup of "failing.test" fails`},
	} {
		synctest.Test(t, func(t *testing.T) {
			testutil.Contains(t, handler(func(w http.ResponseWriter, _ *http.Request) {
				if name, value, ok := strings.Cut(c.header, "="); ok {
					w.Header().Set(name, value)
				}
				w.WriteHeader(c.status)
				io.WriteString(w, c.body)
			}).watch(t).Next(), c.want)
		})
	}
}

func TestSizeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		large := `{"Node":{"Node":"n"},"Service":{"ID":"a"},"Output":"` + strings.Repeat("x", 1<<20) + `"},`
		testutil.Contains(t, handler(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, "["+strings.Repeat(large, 65))
		}).watch(t).Next(), "larger than the limit of 64 MiB")
	})
}

func TestEmptyListsNeedProof(t *testing.T) {
	for _, c := range []struct {
		status                 int
		authorize, after, want string
	}{
		{200, allowed, "[]", "[]"},
		{200, allowed, oneEntry, "[n/80 "}, // the permission was granted after the first response
		{200, "[]", "[]", "may not read"},
		{404, "", "[]", "permissions can't be checked"},
		{401, "ACL support disabled", "[]", "not even Consul's servers"},
	} {
		synctest.Test(t, func(t *testing.T) {
			list := "[]"
			testutil.Contains(t, handler(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == "GET" {
					io.WriteString(w, list)
					return
				}
				list = c.after
				w.WriteHeader(c.status)
				io.WriteString(w, c.authorize)
			}).watch(t).Next(), c.want)
		})
	}
}

func TestIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		indexes, sent := []string{"7", "9", "3", "0"}, make(chan string, 5)
		handler(func(w http.ResponseWriter, r *http.Request) {
			if sent <- r.FormValue("index"); len(indexes) == 0 {
				<-r.Context().Done()
				return
			}
			w.Header().Set("X-Consul-Index", indexes[0])
			indexes = indexes[1:]
			io.WriteString(w, oneEntry)
		}).watch(t)
		got := []string{<-sent, <-sent, <-sent, <-sent, <-sent}
		if want := []string{"", "7", "9", "3", "1"}; !slices.Equal(got, want) {
			t.Errorf("got the indexes %q, want %q", got, want)
		}
	})
}

func TestEmptyListAfterIndexReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, first := time.Now(), true
		w := handler(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case first:
				first = false
				w.Header().Set("X-Consul-Index", "9")
				io.WriteString(w, oneEntry)
			case r.Method == "POST":
				io.WriteString(w, allowed)
			default:
				io.WriteString(w, "[]")
			}
		}).watch(t)
		w.Await("to be registered again")
		if w.Await("[]"); time.Since(began) < discovery.SettleTime {
			t.Errorf("the list was empty after %v", time.Since(began))
		}
	})
}

func TestBusyServiceIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		handler(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Consul-Index", fmt.Sprint(reads.Add(1)))
			io.WriteString(w, oneEntry)
		}).watch(t)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if got, want := int(reads.Load()), 1+readBurst+20; got != want {
			t.Errorf("got %d reads in 10 s, want %d", got, want)
		}
	})
}

func TestSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handler(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }).watch(t).Await("deadline exceeded")
	})
}

func TestInvalidSettings(t *testing.T) {
	if _, err := FromEnvironment(environment("CONSUL_HTTP_TOKEN=s3cret")); !errors.Is(err, ErrNotConfigured) {
		t.Errorf("without an address: got %v, want ErrNotConfigured", err)
	}
	for variables, want := range map[string]string{
		"ftp://127.0.0.1":                          "must be HOST:PORT",
		"unix://":                                  "must be HOST:PORT",
		"http://me:s3cret@127.0.0.1":               "without a user",
		"127.0.0.1:1?token=s3cret":                 "or a query",
		"127.0.0.1:1 CONSUL_HTTP_SSL=yes":          "true or false",
		"127.0.0.1:1 CONSUL_HTTP_SSL_VERIFY=false": "always verified",
		"127.0.0.1:1 CONSUL_CACERT=missing":        "CONSUL_CACERT: open missing",
		"127.0.0.1:1 CONSUL_CACERT=consul.go":      "no certificate",
		"127.0.0.1:1 CONSUL_CLIENT_KEY=key":        "set together",
	} {
		_, err := FromEnvironment(environment("CONSUL_HTTP_ADDR=" + variables))
		if testutil.ErrorContains(t, err, want); strings.Contains(err.Error(), "s3cret") {
			t.Errorf("the error contains the secret: %v", err)
		}
	}
}

func FuzzEntries(f *testing.F) {
	f.Add([]byte(oneEntry))
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := decodeEntries(json.NewDecoder(bytes.NewReader(data)))
		if err != nil {
			return
		}
		list, err := instances(t.Context(), hosts{}, entries)
		if text := fmt.Sprint(list, err); strings.ContainsAny(text, "\n\x1b") {
			t.Errorf("not plain text: %q", text)
		}
		for _, i := range list {
			if net.ParseIP(i.Host) == nil || i.Port == 0 || i.Weight < 0 {
				t.Errorf("unusable instance: %+v", i)
			}
		}
	})
}
