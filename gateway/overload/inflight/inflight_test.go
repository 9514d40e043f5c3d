package inflight

import "testing"

func TestBudget(t *testing.T) {
	var b Budget
	needed, early := Account{Budget: &b}, Account{Budget: &b}
	early.Set(1000)
	if b.Used() != 0 || b.Full() || NewClaim(Account{Budget: &b}) != nil {
		t.Error("a budget without a limit counts")
	}
	b.SetLimit(100)
	early.Set(0)
	optional := NewClaim(Account{Budget: &b})
	if !optional.Try(75) || optional.Try(76) || b.Full() {
		t.Errorf("optional bytes must get three quarters, and got %d", b.Used())
	}
	if needed.Set(25); !b.Full() || !optional.Try(70) || b.Full() {
		t.Errorf("%d bytes are used; full: %v", b.Used(), b.Full())
	}
	optional.End()
	optional.Try(10)
	b.SetLimit(0)
	if needed.Set(20); b.Used() != 0 {
		t.Errorf("%d bytes remain", b.Used())
	}
}
