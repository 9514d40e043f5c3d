package rolloutservice

import (
	"encoding/json"
	"errors"
	"testing"

	"grapevine/agent/apitoken"
	"grapevine/agent/review"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// The node that receives a token's write may not know the restricted route yet.
func TestLeaderChecksWritesOfTokensAgain(t *testing.T) {
	token := func(name string, prefixes ...string) kv.Op {
		value, _ := json.Marshal(apitoken.Token{Name: name, Role: apitoken.RoleWrite, Prefixes: prefixes})
		return kv.Put(kv.Key(apitoken.Prefix+name), value)
	}
	closed := kv.Put("gateway/routes/pay", []byte(`{"path":"/pay","respond":{},"ipAllowList":["10.0.0.0/8"]}`))
	current, err := review.After(kv.View{}, []kv.Op{token("team", "gateway/routes/own"), token("all"), closed})
	if err != nil {
		t.Fatal(err)
	}
	d := &Decider{o: Options{Review: func() review.Node { return review.Of(nil) }}}
	for _, c := range []struct {
		author, path string
		refused      bool
	}{
		{"token:team", "/pay", true},
		{"token:team", "/own", false},
		{"token:all", "/pay", false},
		{"cert:team", "/pay", false},
	} {
		ops := []kv.Op{kv.Put("gateway/routes/own", []byte(`{"path":"`+c.path+`","order":-1,"respond":{}}`))}
		commit, _, err := current.Resolve(kv.Txn{Then: ops, By: kv.ByOn(c.author, "edge")})
		if err != nil {
			t.Fatal(err)
		}
		candidate, err := current.Apply(commit)
		if err != nil {
			t.Fatal(err)
		}
		_, err = d.Amend(commit, ops, current, candidate)
		if errors.As(err, new(*consensus.RefusedError)) != c.refused {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
