package routecmd

import (
	"strings"
	"testing"
	"time"

	"grapevine/agent/service/instanceservice"
)

func TestInstancesUsed(t *testing.T) {
	for want, i := range map[string]instanceservice.Instance{
		"yes":                     {Serves: true, Use: "yes"},
		"last: it is draining":    {Serves: true, Use: "last", Draining: true, Why: "it is draining"},
		"no: another has its key": {Use: "no", Why: "another has its key"},
	} {
		rows := instanceTable([]listedInstance{{Instance: i}}, time.Now()).Rows
		if got := rows[0][len(rows[0])-1]; got != want {
			t.Errorf("%+v: %q, want %q", i, got, want)
		}
	}
}

func TestPanicModeIsExplained(t *testing.T) {
	for use, explained := range map[string]bool{"yes": true, "last": false, "no": false} {
		advice := listedInstance{Instance: instanceservice.Instance{Route: "shop", State: "unhealthy", Use: use}}.advice()
		if strings.Contains(advice, "panicPercent=0 in gateway/clusters/shop") != explained {
			t.Errorf("used %s: %q", use, advice)
		}
	}
}
