package consensus

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// If no majority of the voters can be reached, a request fails when its timeout expires.
// Otherwise it waits for the election.
func TestTimeout(t *testing.T) {
	for _, row := range []struct {
		name        string
		unreachable []string
		timeout     time.Duration
		took        time.Duration
		want        error
	}{
		{"no quorum", []string{"b", "c"}, 5 * time.Second, 5 * time.Second, ErrNoQuorum},
		{"an election is under way", []string{"c"}, 5 * time.Second, 20 * time.Second, ErrNoLeader},
		{"as long as it takes", []string{"b", "c"}, 0, 20 * time.Second, ErrNoQuorum},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := route{
					leader:  func() (Leader, bool, <-chan struct{}) { return Leader{}, false, nil },
					voters:  func() (all, unreachable []string) { return []string{"a", "b", "c"}, row.unreachable },
					timeout: row.timeout,
				}
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				defer cancel()
				began := time.Now()
				err := r.follow(ctx, steps{id: "x"})
				took := time.Since(began)
				if !errors.Is(err, row.want) || took > row.took+longestWait || took < row.took-longestWait {
					t.Errorf("%v after %v; want %v after %v", err, took, row.want, row.took)
				}
				if errors.Is(err, context.DeadlineExceeded) != (row.took == 20*time.Second) {
					t.Errorf("the error is %v", err)
				}
			})
		})
	}
}

// A write whose response was lost may be committed, even if another leader refuses the next attempt.
func TestRefusalAfterALostResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := route{leader: func() (Leader, bool, <-chan struct{}) { return Leader{Address: "a"}, false, nil }}
		for first, unknown := range map[error]bool{&UnknownError{Err: context.Canceled}: true, &UnreachableError{Err: context.Canceled}: false} {
			for _, refusal := range []error{&RefusedError{Message: "no writes"}, admitError{errors.New("no writes")}} {
				next := first
				err := r.follow(t.Context(), steps{id: "x", there: func(context.Context, Leader) (err error) {
					err, next = next, refusal
					return err
				}})
				if errors.As(err, new(*UnknownError)) != unknown || errors.Is(err, refusal) == unknown {
					t.Errorf("%T after %T: got %T: %v", refusal, first, err, err)
				}
			}
		}
	})
}
