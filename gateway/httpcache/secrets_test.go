package httpcache

import (
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

func TestResponseIsOnlyForTheSameSecrets(t *testing.T) {
	for _, name := range []string{"X-Token", "x-goog-api-KEY", "X-Hasura-Admin-Secret", "Cf-Access-Jwt-Assertion", "X_Session_Id", "Authentication", "X-Forwarded-Access-Token"} {
		ann, bob := name+": ann", name+": bob"
		for _, order := range [][]string{{"", ann, bob, ""}, {ann, "", bob}} {
			withSite(t, order, spec.Cache{}, func(s *site) {
				for _, lines := range order {
					if s.stored(lines) == "" {
						s.load(lines, fresh, "for "+strings.TrimPrefix(lines, name))
					}
				}
				for _, lines := range order {
					s.equal("stored", s.stored(lines), "for "+strings.TrimPrefix(lines, name))
				}
				s.equal("with another value", s.stored(name+": eve"), "")
				s.equal("with a further secret", s.stored(ann+"\nX-Other-Key: 1"), "")
			})
		}
	}
}

func TestNamesOfSecrets(t *testing.T) {
	for want, names := range map[bool][]string{
		true:  {"token", "KEY", "X-Auth", "Sesession", "jwt-x", "X-SECRET-1", "totoken", "monkeys"},
		false: {"", "Sec-Fetch-Mode", "toke", "oken", "X-Ke-Y", "toke-ney", "uth", "Accept-Language", "ke\xd9"},
	} {
		for _, name := range names {
			if got := namesSecret([]byte(name)); got != want {
				t.Errorf("%q: got %t, want %t", name, got, want)
			}
		}
	}
}

func TestSecretsThatCostNoHit(t *testing.T) {
	for _, c := range []struct{ control, first, second string }{
		{"max-age=60", "X-Cdn-Secret: 1\nUser-Agent: a", "User-Agent: b\nx-cdn-secret: 1"},
		{"max-age=60", "X-A-Key: 1\nX-B-Key: 2", "X-B-Key: 2\nX-A-Key: 1"},
		{"max-age=60", "X-Csrf-Token: 1\n-X-Csrf-Token", "X-Csrf-Token: 2\n-X-Csrf-Token"},
		{"public, max-age=60", "X-Token: ann", ""},
		{"public, max-age=60", "", "X-Token: ann"},
		{"s-maxage=60", "X-Token: ann", "X-Token: bob"},
	} {
		withSite(t, c, spec.Cache{}, func(s *site) {
			s.load(c.first, "200\nCache-Control: "+c.control, "shared")
			s.equal("stored", s.stored(c.second), "shared")
		})
	}
}

func TestAWaitingRequestGetsNoResponseToOtherSecrets(t *testing.T) {
	for _, pair := range [][2]string{{"X-Token: ann", "X-Token: bob"}, {"", "X-Token: bob"}, {"X-Token: ann", ""}} {
		withSite(t, pair, spec.Cache{}, func(s *site) {
			first, second := s.get(pair[0]), s.get(pair[1])
			s.answer(fresh, "first")
			s.equal("first", first.read(20), "first")
			s.wantPending(1)
			s.answer(fresh, "second")
			s.equal("second", second.read(20), "second")
		})
	}
}
