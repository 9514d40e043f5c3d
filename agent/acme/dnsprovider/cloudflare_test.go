package dnsprovider_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/internal/testing/cloudflaretest"
	"grapevine/internal/testing/testutil"
)

const zone, record = "example.com", "_acme-challenge.example.com"

// checkChanges checks what the interface Service promises. values returns those of a name.
func checkChanges(t *testing.T, s dnsprovider.Service, values func(name string) []string) {
	t.Helper()
	for _, name := range []string{record, zone} {
		for i, step := range []struct {
			change func(ctx context.Context, zone, name, value string) error
			value  string
			want   []string
		}{
			{s.Add, "a", []string{"a"}},
			{s.Add, "a", []string{"a"}},
			{s.Add, "ab", []string{"a", "ab"}},
			{s.Remove, "a", []string{"ab"}},
			{s.Remove, "a", []string{"ab"}},
			{s.Remove, "ab", nil},
		} {
			if err := step.change(t.Context(), zone, name, step.value); err != nil {
				t.Fatalf("%s, step %d: %v", name, i, err)
			}
			if got := values(name); !slices.Equal(got, step.want) {
				t.Fatalf("%s, step %d: the values are %q, want %q", name, i, got, step.want)
			}
		}
	}
}

func TestCloudflareChangesRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := cloudflaretest.Start(t)
		checkChanges(t, dnsprovider.Cloudflare{Token: cloudflaretest.Token, Client: api.Client, Limiter: new(dnsprovider.Limiter)}, api.TXT)
	})
}

func TestCloudflareFailures(t *testing.T) {
	const token, advice = cloudflaretest.Token, "with Zone:Read and DNS:Edit for the zone "
	fail := func(status, code int, message string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { cloudflaretest.Fail(w, status, code, message) }
	}
	for name, c := range map[string]struct {
		token, zone string
		create      http.HandlerFunc
		want        string
	}{
		"a wrong token":           {"wrong-token", zone, nil, "status 403, Invalid access token (code 9109): check that dnsProvider.cloudflare.token"},
		"a token with two lines":  {"first\nsecond", zone, nil, "invalid header field value"},
		"another zone":            {token, "example.org", nil, advice + "example.org"},
		"a token that only reads": {token, zone, fail(403, 10000, "Authentication error"), advice + zone},
		"a quoted token":          {token, zone, fail(400, 6003, token+" is wrong"), "TOKEN is wrong"},
		"the rate limit":          {token, zone, fail(429, 971, "Please wait"), "API of Cloudflare: status 429, Please wait (code 971)"},
		"a proxy's page":          {token, zone, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", http.StatusBadGateway) }, "status 502"},
		"a huge response":         {token, zone, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, strings.Repeat(" ", 1<<20+1)) }, "too large"},
	} {
		t.Run(name, func(t *testing.T) {
			api := cloudflaretest.Start(t)
			api.Replace("POST", c.create)
			err := dnsprovider.Cloudflare{Token: c.token, Client: api.Client, Limiter: new(dnsprovider.Limiter)}.Add(t.Context(), c.zone, "_acme-challenge."+c.zone, "a")
			testutil.ErrorContains(t, err, c.want)
			if first, _, _ := strings.Cut(c.token, "\n"); strings.Contains(err.Error(), first) {
				t.Errorf("the error has the token: %v", err)
			}
		})
	}
}

func TestCloudflareReportsAFailedSearch(t *testing.T) {
	api := cloudflaretest.Start(t)
	api.Replace("GET", func(w http.ResponseWriter, _ *http.Request) { cloudflaretest.Fail(w, 429, 971, "Please wait") })
	err := dnsprovider.Cloudflare{Token: cloudflaretest.Token, Client: api.Client, Limiter: new(dnsprovider.Limiter)}.Remove(t.Context(), zone, record, "a")
	testutil.ErrorContains(t, err, "status 429")
}

func TestCloudflareRepeatsACallAfterAShortPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api, calls := cloudflaretest.Start(t), 0
		api.Replace("POST", func(w http.ResponseWriter, r *http.Request) {
			calls++
			body, _ := io.ReadAll(r.Body)
			testutil.Contains(t, string(body), "_acme-challenge")
			w.Header().Set("Retry-After", "7")
			cloudflaretest.Fail(w, 429, 971, "Please wait")
		})
		began := time.Now()
		err := dnsprovider.Cloudflare{Token: cloudflaretest.Token, Client: api.Client, Limiter: new(dnsprovider.Limiter)}.Add(t.Context(), zone, record, "a")
		limit, _ := errors.AsType[*dnsprovider.LimitError](err)
		if calls != 3 || limit == nil || limit.Until.Sub(began) != 21*time.Second {
			t.Errorf("got %#v after %d calls, want a limit until 21s after 3", err, calls)
		}
	})
}
