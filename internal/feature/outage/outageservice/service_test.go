package outageservice

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"grapevine/internal/feature/outage"
	"grapevine/internal/peer"
)

func TestLargestMessageFits(t *testing.T) {
	const x = 1e6 / 7.0
	reason := outage.Handshake + " (unknown_certificate)"
	faded := outage.Counts{Served: x, Failed: x, Excused: x, Steps: x, Active: x, Lead: x, Reason: reason}
	for _, length := range []int{35, 253} {
		r := response{Tally: outage.Tally{}, Older: &state{Tracks: outage.Tracks{}}}
		for i := range 6000 {
			r.Tally[fmt.Sprintf("host %0*d", length, i)] = outage.Counts{Served: 1e4, Failed: 1e4, Lead: 1e4, Reason: reason}
		}
		r.Tally.Trim()
		for subject := range r.Tally {
			r.Older.Hosts = append(r.Older.Hosts, subject)
			r.Older.Tracks[subject] = outage.Track{Past: faded, Recent: faded, Noticed: time.Now(), Silence: time.Hour, Down: true}
		}
		if data, err := json.Marshal(r); err != nil || len(data) > peer.MaxBytes {
			t.Errorf("hosts of %d bytes: %d bytes, error %v", length, len(data), err)
		}
	}
}
