package consensus

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestFailuresOfPeersEndWithTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeers()
		p.silence("b")
		p.snapshotSent("b", errors.New("refused"))
		time.Sleep(time.Hour)
		p.forgetTerm()
		if silent, unsent := p.silence("b"), p.get("b").unsent; silent > time.Second || unsent != nil {
			t.Errorf("got a silence of %s and the error %v, want a new silence and no error", silent, unsent)
		}
	})
}
