package tokenservice

import (
	"slices"
	"testing"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/agent/nodeauth"
	"grapevine/agent/service"
	"grapevine/kv"
)

const day = 24 * time.Hour

func TestWarningIsInProportionToTheLifetime(t *testing.T) {
	expires := time.Now()
	for life, before := range map[time.Duration]time.Duration{time.Hour: 20 * time.Minute, 365 * day: 14 * day} {
		var a Announcers
		token := &apitoken.Token{Name: "ci", Created: expires.Add(-life), Expires: expires}
		a.Add(&apitoken.Token{Name: "lasting"}, "blog")
		end := a.Add(token, "shop")
		early, due := a.alarms(expires.Add(-before-time.Second)), a.alarms(expires.Add(-before))
		end()
		if got := problemsOf(due); len(got) != 1 || got[0].Subject.String() != "token ci" {
			t.Errorf("lifetime %s: events for %v", life, got)
		}
		if unused := a.alarms(expires); len(early) != 0 || len(due) != 1 || len(unused) != 0 {
			t.Errorf("lifetime %s: early %v, due %v, unused %v", life, early, due, unused)
		}
	}
}

func TestUsedUpTokenStaysWhileItsNodeMayNeedIt(t *testing.T) {
	const node = "0123456789abcdef0123456789abcdef"
	used := time.Now()
	r := nodeauth.TokenRecord{ID: "0000000000000000", Role: nodeauth.Edge, Created: used, Expires: used.Add(9 * day), Uses: 1, UsedBy: map[string]string{node: node}}
	entry := kv.Entry{Key: kv.Key(r.Key()), Value: r.Encode(), At: used}
	for name, c := range map[string]struct {
		after time.Duration
		stays map[string]bool
		spent bool
	}{
		"joining":   {time.Minute, nil, false},
		"member":    {time.Hour, map[string]bool{node: true}, false},
		"left":      {time.Minute, map[string]bool{node: false}, true},
		"forgotten": {time.Hour, nil, true},
		"expired":   {10 * day, map[string]bool{node: true}, true},
	} {
		if got := admitsNobody(entry, used.Add(c.after), c.stays); got != c.spent {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestServicesOfAToken(t *testing.T) {
	a := Announcers{node: &service.Node{}}
	ci := &apitoken.Token{Name: "ci"}
	a.Add(ci, "shop")
	a.Add(ci, "shop")
	a.Add(ci, "blog")
	a.Add(ci, "ended")()
	a.Add(&apitoken.Token{Name: "other"}, "mail")
	if got := a.ServicesOf(t.Context(), "ci"); !slices.Equal(got, []string{"blog", "shop"}) {
		t.Errorf("got %q", got)
	}
}
