package credentials

import (
	"crypto/sha256"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// A valid password is remembered while it is used, and a wrong one makes its client a suspect for that name only.
func TestResultsOfPasswordChecks(t *testing.T) {
	p := newPasswords()
	now := time.Date(2026, 1, 10, 12, 0, 0, 0, time.UTC)
	valid, wrong := sha256.Sum256([]byte("valid")), sha256.Sum256([]byte("wrong"))
	who := suspect{client: networkOf(netip.MustParseAddr("10.0.0.1")), name: sha256.Sum256([]byte("ann"))}
	p.remember(valid, true, who, now)
	p.remember(wrong, false, who, now)
	if ok, known := p.abort(wrong, now); ok || !known {
		t.Errorf("a wrong password: %t, %t", ok, known)
	}
	other := who
	other.name = sha256.Sum256([]byte("bob"))
	if !p.isSuspect(who, now) || p.isSuspect(other, now) || p.isSuspect(who, now.Add(suspectFor)) {
		t.Error("a client must be a suspect for one name, and for a limited time")
	}
	for range 5 {
		now = now.Add(validTTL - time.Second)
		if ok, known := p.abort(valid, now); !ok || !known {
			t.Fatalf("at %s: %t, %t", now, ok, known)
		}
	}
	if _, known := p.abort(valid, now.Add(validTTL)); known {
		t.Error("an unused password is remembered")
	}
	if _, known := p.abort(wrong, now); known {
		t.Error("a wrong password is remembered for too long")
	}
	for i := range maxResults {
		p.remember(sha256.Sum256([]byte{byte(i), byte(i >> 8)}), false, suspect{name: sha256.Sum256([]byte{byte(i), byte(i >> 8)})}, now)
	}
	if ok, _ := p.abort(valid, now); !ok || p.wrong.Len() > maxResults || p.suspects.Len() > maxResults {
		t.Errorf("after many wrong passwords: %t, %d results, %d suspects", ok, p.wrong.Len(), p.suspects.Len())
	}
}

func TestRepeatedWrongPasswordIsRefusedWithoutACheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPasswords()
		ann := &consumer{Consumer: withKeys()}
		for range 2 {
			if ok, checked := p.match(t.Context(), ann, attempt{name: "ann", password: "wrong"}); ok || !checked {
				t.Errorf("%t, %t", ok, checked)
			}
			p.checks.free = 0
		}
	})
}
