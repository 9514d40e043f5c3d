package consensus

import (
	"errors"
	"io"
	"testing"
	"time"
)

func TestUnavailableErrorNamesItsCause(t *testing.T) {
	const noLeader = `no leader accepted the request (last known: "h:1"): EOF`
	for _, row := range []struct {
		voters, unreachable []string
		noQuorum            bool
		text                string
	}{
		{nil, nil, false, noLeader},
		{[]string{"a", "b", "c"}, []string{"c"}, false, noLeader},
		{[]string{"a", "b", "c"}, []string{"b", "c"}, true, "no quorum: 1 of 3 voters can be reached, but not b, c: EOF"},
		{[]string{"a", "b"}, []string{"b"}, true, "no quorum: 1 of 2 voters can be reached, but not b: EOF"},
	} {
		err := &UnavailableError{Leader: "h:1", Voters: row.voters, Unreachable: row.unreachable, Err: io.EOF}
		same(t, "text", err.Error(), row.text)
		got := []bool{errors.Is(err, ErrNoQuorum), errors.Is(err, ErrNoLeader), errors.Is(err, io.EOF), errors.Is(err, ErrClosed)}
		same(t, row.text, got, []bool{row.noQuorum, !row.noQuorum, true, false})
	}
}

func TestErrorTexts(t *testing.T) {
	for want, err := range map[string]error{
		"does not know the leader":             &NotLeaderError{},
		"the leader of term 4 is h:1":          &NotLeaderError{Leader: Leader{Address: "h:1", Term: 4}},
		"the outcome is unknown: EOF":          &UnknownError{Err: io.EOF},
		`request id "x" is unknown: EOF`:       &UnknownError{ID: "x", Err: io.EOF},
		"the disk has not responded for 4s; t": &HangError{For: 4100 * time.Millisecond},
	} {
		wantText(t, err, want)
	}
}
