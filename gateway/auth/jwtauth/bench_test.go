package jwtauth_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/MicahParks/keyfunc/v3"
	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// BenchmarkToken compares the step with jwt.Parse alone, in turns, so that both get the same share of a busy machine.
// It reports the time of a token that is seen for the first time as a multiple of jwt.Parse, and the time of a known one.
func BenchmarkToken(b *testing.B) {
	f := newFixture(b, &spec.Provider{Audience: "shop"}, nil)
	f.issuer.Add(&jwttest.Key{ID: "rsa", Private: rsaKey(), Method: jwt.SigningMethodRS256})
	f.publish(b)
	keys, err := keyfunc.NewJWKSetJSON(f.issuer.KeySet())
	if err != nil {
		b.Fatal(err)
	}
	parse := jwt.NewParser(jwt.WithValidMethods([]string{"RS256"}), jwt.WithIssuer(authority), jwt.WithAudience("shop"), jwt.WithExpirationRequired()).Parse
	requests := make([]*exchange.Exchange, 100)
	for i := range requests {
		requests[i] = new(exchange.Exchange)
		requests[i].Request.Fields.Add("Authorization", []byte("Bearer "+f.issuer.Token(map[string]any{
			"sub": fmt.Sprint(i), "aud": "shop", "scope": "openid email orders:read orders:write", "email": "ann@shop.test", "name": "Ann",
			"realm_access": map[string]any{"roles": []string{"buyer", "admin"}}, "azp": "web", "sid": "9b7f0b6e-7c1c-4f0e-8d2b-0d7b9f1f3c55",
		})))
	}
	serve := func() time.Duration {
		start := time.Now()
		for _, x := range requests {
			if !f.step.Request(x) {
				b.Fatal(result(x))
			}
		}
		return time.Since(start)
	}
	var alone, first, known time.Duration
	for b.Loop() {
		start := time.Now()
		for _, x := range requests {
			if _, err := parse(string(x.Request.Fields[0].Value[len("Bearer "):]), keys.Keyfunc); err != nil {
				b.Fatal(err)
			}
		}
		alone += time.Since(start)
		f.use(&spec.Provider{Audience: "shop"}) // forgets the known tokens
		first += serve()
		known += serve()
	}
	count := float64(b.N * len(requests))
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(alone)/count, "ns/jwt.Parse")
	b.ReportMetric(float64(first)/count, "ns/first")
	b.ReportMetric(float64(known)/count, "ns/known")
	b.ReportMetric(float64(first)/float64(alone), "first/jwt.Parse")
	b.ReportMetric(float64(known)/float64(alone), "known/jwt.Parse")
}

func TestKnownTokenAllocatesNothing(t *testing.T) {
	f := newFixture(t, &spec.Provider{Audience: "shop"}, nil)
	x := new(exchange.Exchange)
	x.Request.Fields.Add("Authorization", []byte("Bearer "+f.issuer.Token(map[string]any{"aud": "shop"})))
	if got := testing.AllocsPerRun(100, func() { f.step.Request(x) }); got != 0 || x.Identity == nil {
		t.Errorf("%v allocations for a known token: %s", got, result(x))
	}
}
