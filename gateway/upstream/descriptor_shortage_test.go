package upstream

import (
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/upstream/breaker"
)

func TestTimeoutDuringShortageBlamesNobody(t *testing.T) {
	var p poolClient
	p.attempts.shortAt.Store(10)
	timeout := &exchange.AttemptError{Phase: exchange.PhaseConnect, Err: exchange.ErrTimeout}
	if outcomeOf(p.afterShortage(timeout, 11*time.Second)) != breaker.Failure {
		t.Error("a timeout after the shortage doesn't count")
	}
	err := p.afterShortage(timeout, 9*time.Second)
	if outcomeOf(err) != breaker.Void {
		t.Error("a timeout during the shortage counts")
	}
	p.attempts.sent(new(exchange.Request), 0, 0, err)
	p.attempts.dialed(err)
	if last := p.attempts.report(); last != nil {
		t.Errorf("predictions would use %+v", last)
	}
}
