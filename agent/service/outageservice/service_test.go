package outageservice

import (
	"fmt"
	"testing"

	"grapevine/internal/base/peer"
)

func TestNodesAreAskedInTurn(t *testing.T) {
	var members []peer.Member
	for i := range 1000 {
		members = append(members, peer.Member{ID: fmt.Sprint(i), Voter: i == 0})
	}
	asked := map[string]int{}
	for turn := range 10 {
		for _, m := range inTurn(members, turn) {
			asked[m.ID]++
		}
	}
	if len(asked) != 1000 || asked["0"] != 10 || asked["999"] != 1 {
		t.Errorf("%d nodes were asked, the voter %d times and an edge %d times", len(asked), asked["0"], asked["999"])
	}
}
