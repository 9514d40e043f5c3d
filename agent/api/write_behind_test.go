package api_test

import (
	"context"
	"slices"
	"testing"

	"grapevine/agent/api"
	"grapevine/kv"
)

// laggingCluster is the cluster of a node that receives the write in log.other only when it next asks the leader.
type laggingCluster struct {
	*trio
	log *racingLog
}

func (c laggingCluster) Read(ctx context.Context) error {
	if op := c.log.other.Swap(nil); op != nil {
		_, err := c.log.Log.Propose(ctx, kv.Txn{Then: []kv.Op{*op}})
		return err
	}
	return nil
}

// behind sets up a node that receives the other write of log only when it catches up.
func behind(log *racingLog) func(*setup) {
	return func(s *setup) {
		s.Cluster = laggingCluster{newTrio(), log}
		s.around = func(inner api.Log) api.Log {
			log.Log = inner
			return log
		}
	}
}

func TestRefusalSeesRoutesThatTheNodeHasNotReceived(t *testing.T) {
	log := new(racingLog)
	n := startNode(t, behind(log))
	n.mustChange(protectedAdmin)
	log.other.Store(new(kv.Put("gateway/routes/site", []byte(`{"backends":["http://127.0.0.1:9001"],"path":"/{**r}"}`))))
	if got := refusedNames(t, n.change("DELETE routes/admin", "")); !slices.Equal(got, []string{siteOpens}) {
		t.Errorf("refused for %q, want %s", got, siteOpens)
	}
}
