package restore_test

import (
	"fmt"
	"testing"

	"grapevine/agent/restore"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Otherwise a store that has room for the old keys and for the new ones could be too small for both together.
func TestKeysThatFreeSpaceComeFirst(t *testing.T) {
	short, long := &kv.Entry{Value: []byte("a")}, &kv.Entry{Value: []byte("abc")}
	var order string
	for _, op := range restore.Transactions([]restore.Change{
		{Key: "a", Before: short, After: long},
		{Key: "b", Before: long, After: short},
		{Key: "c", Before: long},
		{Key: "gateway/routes/r", Before: long},
	})[0].Then {
		order += string(op.Key) + " "
	}
	if want := "b c a gateway/routes/r "; order != want {
		t.Errorf("got %q, want %q", order, want)
	}
}

// The leader refuses a key that names a missing cluster, and the deletion of backends that a key still names.
func TestBackendsOutlastTheKeysThatNameThem(t *testing.T) {
	values := map[kv.Key]string{
		"gateway/routes/a":  `{"cluster":"z","path":"/a"}`,
		"gateway/routes/z":  `{"backends":["http://127.0.0.1:1"],"path":"/z"}`,
		"gateway/tenants/t": `{"clusters":{"shop":"z"}}`,
	}
	for i := range kv.MaxTxnOps {
		values[kv.Key(fmt.Sprint("gateway/routes/m", i))] = `{"path":"/m","respond":{}}`
	}
	var writes, deletions []restore.Change
	for key, value := range xslices.ByKey(values) {
		writes = append(writes, restore.Change{Key: key, After: &kv.Entry{Value: []byte(value)}})
		deletions = append(deletions, restore.Change{Key: key, Before: &kv.Entry{Value: []byte(value)}})
	}
	if first := restore.Transactions(writes)[0].Then[0].Key; first != "gateway/routes/z" {
		t.Errorf("%s is written first, want the route with the backends", first)
	}
	txns := restore.Transactions(deletions)
	if ops := txns[len(txns)-1].Then; ops[len(ops)-1].Key != "gateway/routes/z" {
		t.Errorf("%s is deleted last, want the route with the backends", ops[len(ops)-1].Key)
	}
}
