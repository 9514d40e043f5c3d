package revocation_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/exchange"
	"grapevine/kv"
)

func apply(t testing.TB, view kv.View, ops ...kv.Op) kv.View {
	t.Helper()
	commit, _, err := view.Resolve(kv.Txn{Then: ops, At: time.Now()})
	if err == nil {
		view, err = view.Apply(commit)
	}
	if err != nil {
		t.Fatal(err)
	}
	return view
}

func empty(t testing.TB) kv.View {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	return store.View()
}

func TestList(t *testing.T) {
	at, later := time.Unix(1000, 0), time.Now().Add(time.Hour)
	var list revocation.List
	view := empty(t)
	list.Read(view)
	var keys []kv.Key
	for _, e := range []revocation.Entry{
		{Subject: "ann", At: at, Expires: later},
		{Subject: "ann", At: at.Add(-time.Minute), Expires: later},
		{Subject: "bob", Provider: "other", At: at, Expires: later},
		{Subject: "cy", SessionID: "laptop", At: at, Expires: later},
		{TokenID: "t", At: at, Expires: later},
		{Subject: "dee", At: at, Expires: time.Now().Add(-time.Second)},
		{Subject: "dee", At: at, Expires: time.Now().Add(-time.Hour)},
	} {
		keys = append(keys, e.Key(fmt.Sprint(len(keys))))
		view = apply(t, view, e.Put(keys[len(keys)-1]))
		list.Read(view)
	}
	var whole revocation.List
	whole.Read(view)
	for _, row := range []struct {
		subject, claim, value, issued string
		token, session                bool
	}{
		{"ann", "", "", "1000", true, true},
		{"ann", "sid", "any", "1001", false, true},
		{"ann", "", "", "", true, true},
		{"bob", "", "", "999", false, false},
		{"cy", "sid", "laptop", "999", true, true},
		{"cy", "sid", "phone", "999", false, false},
		{"cy", "", "", "999", false, true},
		{"dee", "", "", "999", false, false},
		{"", "jti", "t", "2000", true, false},
		{"", "uti", "t", "2000", true, false},
		{"", "", "", "", false, false},
	} {
		claims := map[string]any{row.claim: row.value, "iat": json.Number(row.issued)}
		sid, _ := claims["sid"].(string)
		for _, l := range []*revocation.List{&list, &whole} {
			token, session := l.Token(&exchange.Identity{Provider: "main", Subject: row.subject, Claims: claims}), l.SessionsUntil("main", row.subject, sid).Equal(at)
			if token != row.token || session != row.session {
				t.Errorf("%+v: token %t, session %t", row, token, session)
			}
		}
	}
	expired := revocation.Expired(view, time.Now().After)
	if len(expired) != 1 || expired[0].Key != keys[6] {
		t.Errorf("expired: %v", expired)
	}
	list.Read(apply(t, view, kv.Delete(keys[0])))
	if until := list.SessionsUntil("main", "ann", ""); !until.Equal(at.Add(-time.Minute)) || list.Len() != 6 {
		t.Errorf("without the newer entry: until %s, %d entries", until, list.Len())
	}
}

// BenchmarkToken measures the check of a valid token beside the largest list.
func BenchmarkToken(b *testing.B) {
	view := empty(b)
	for batch := range 20 {
		var ops []kv.Op
		for i := range 5000 {
			e := revocation.Entry{Subject: fmt.Sprint("user", batch, "-", i), SessionID: fmt.Sprint(batch, "-", i), At: time.Now(), Expires: time.Now().Add(time.Hour)}
			ops = append(ops, e.Put(e.Key("")))
		}
		view = apply(b, view, ops...)
	}
	var list revocation.List
	list.Read(view)
	caller := &exchange.Identity{Subject: "user7", Claims: map[string]any{"jti": "a", "sid": "7"}}
	b.ReportAllocs()
	for b.Loop() {
		if list.Token(caller) {
			b.Fatal("the token is revoked")
		}
	}
}
