package duplicates

import (
	"testing"

	"grapevine/gateway/announced/hostlocal"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

func TestShownCopy(t *testing.T) {
	const key, address = "gateway/instances/shop/a", `"address":"http://10.0.0.1:80"`
	for name, c := range map[string]struct {
		a, b     string // without copies, b wins
		draining kv.OwnerID
		shown    kv.OwnerID
		conflict bool
	}{
		"equal":              {address + `,"startedAt":"2026-01-01T00:00:00Z"`, address, "", "b", false},
		"client's drain":     {address, address, "b", "a", false},
		"operator's drain":   {address + `,"status":"draining"`, address + `,"operatorWeight":2`, "a", "a", false},
		"operator's weight":  {address + `,"operatorWeight":0`, address, "", "a", false},
		"other address":      {`"address":"http://10.0.0.2:80"`, address, "b", "b", true},
		"other access rules": {address, address + `,"requireAuth":true`, "b", "b", true},
		"tunnels":            {`"tunnel":true,"region":"eu"`, `"tunnel":true`, "b", "b", true},
	} {
		t.Run(name, func(t *testing.T) {
			store, err := kv.Open(kv.Options{})
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
			store.RankCopies(func(e ephemeral.Entry) (string, int) { return Describe(&hostlocal.Locator{}, e) })
			for owner, fields := range map[kv.OwnerID]string{"a": c.a, "b": c.b} {
				store.SetOwner(owner, ephemeral.Active)
				op := ephemeral.Op{Seq: 1, Key: key, Value: []byte("{" + fields + "}"), Draining: owner == c.draining}
				change := ephemeral.Change{Owner: owner, Incarnation: 1, Seq: 1, Ops: []ephemeral.Op{op}}
				if _, _, err := store.ApplyOwned([][]byte{ephemeral.AppendChange(nil, change)}); err != nil {
					t.Fatal(err)
				}
			}
			entry, _ := store.View().Get(key)
			if conflict := len(store.Duplicates("")) > 0; entry.Own.Owner != c.shown || conflict != c.conflict {
				t.Errorf("%s is shown, conflict: %t; want %s, %t", entry.Own.Owner, conflict, c.shown, c.conflict)
			}
		})
	}
}
