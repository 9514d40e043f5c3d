package dpop

import (
	"encoding/base64"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

func wantDecision(t *testing.T, l *Ledger, nonce, id string, want Decision) {
	t.Helper()
	if got := l.Spend(t.Context(), Use{Nonce: nonce, ID: digestOf(id)}); got != want {
		t.Errorf("proof %s: got %q, want %q", id, got, want)
	}
}

func TestProofsLastAsLongAsTheirNonce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := new(Ledger)
		wantDecision(t, l, "", "a", Unknown)
		first := l.Nonce()
		wantDecision(t, l, first, "a", Accepted)
		time.Sleep(period)
		second := l.Nonce()
		wantDecision(t, l, first, "a", Replayed)
		wantDecision(t, l, second, "a", Replayed)
		wantDecision(t, l, first, "b", Accepted)
		time.Sleep(period)
		wantDecision(t, l, first, "c", Unknown)
		l.Nonce()
		wantDecision(t, l, first, "a", Unknown)
		wantDecision(t, l, second, "c", Accepted)
	})
}

func TestOneKeyLeavesRoomForOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, n := new(Ledger), 0
		for n < capacity && l.Record(Use{l.Nonce(), digest{1}, digestOf(strconv.Itoa(n))}) == Accepted {
			n++
		}
		if n != capacity/9+1 {
			t.Errorf("one key has %d proofs", n)
		}
		wantDecision(t, l, l.Nonce(), "0", Replayed)
		wantDecision(t, l, l.Nonce(), "other", Accepted)
	})
}

func FuzzVerify(f *testing.F) {
	f.Add(`{"typ":"dpop+jwt","alg":"ES256","jwk":{"kty":"EC","crv":"P-256","x":"AQAB","y":"AQAB"}}`)
	f.Add(`{"typ":"dpop+jwt","alg":"EdDSA","jwk":{"kty":"OKP","crv":"Ed25519","x":"AQAB"}}`)
	f.Add(`{"typ":"dpop+jwt","alg":"RS256","jwk":{"kty":"RSA","n":"AQAB","e":"AQAB"}}`)
	f.Fuzz(func(t *testing.T, header string) {
		var x exchange.Exchange
		x.Request.Fields.Add("DPoP", []byte(base64.RawURLEncoding.EncodeToString([]byte(header))+".e30."+strings.Repeat("Q", 86)))
		if _, err := Verify(&x, nil); err == nil {
			t.Error("a proof without claims is accepted")
		}
	})
}
