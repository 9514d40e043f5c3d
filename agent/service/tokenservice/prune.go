package tokenservice

import (
	"path"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/agent/nodeauth"
	"grapevine/agent/operation"
	"grapevine/gateway/rollout"
	"grapevine/kv"
)

// PruneTokens is the endpoint of this feature.
var PruneTokens = operation.Post("pruneTokens", "/v1/tokens/prune", apitoken.RoleAdmin, operation.AllKeys)

// Pruned is the response to POST /v1/tokens/prune.
type Pruned struct {
	Tokens []string `json:"tokens" doc:"the names and ids of the deleted tokens"`
}

// joinTime is how long a node may need to become a member after it has used a token. It may repeat its request until then.
const joinTime = 10 * time.Minute

// Spent returns the expired and used-up tokens that nothing depends on. stays has the known nodes by id, with false for those
// that have left.
func Spent(view kv.View, now time.Time, stays map[string]bool) (spent []kv.Entry) {
	authors := map[string]bool{} // their prefixes still limit their pending changes
	for _, kind := range []rollout.Kind{rollout.Canary, rollout.Unconfirmed} {
		if r := kind.Read(view); r != nil {
			author, _ := kv.AuthorOf(r.Start.By)
			authors[author] = true
		}
	}
	for entry := range view.Under(apitoken.Prefix) {
		t, valid := apitoken.Read(view, path.Base(string(entry.Key)))
		if valid && t.Expired(now) && !authors["token:"+t.Name] {
			spent = append(spent, entry)
		}
	}
	for entry := range view.Under(nodeauth.TokenPrefixKey) {
		if admitsNobody(entry, now, stays) {
			spent = append(spent, entry)
		}
	}
	return spent
}

func admitsNobody(entry kv.Entry, now time.Time, stays map[string]bool) bool {
	r, err := nodeauth.DecodeTokenRecord(path.Base(string(entry.Key)), entry.Value)
	if err != nil {
		return false
	}
	if state := r.State(now); state != nodeauth.TokenUsedUp {
		return state == nodeauth.TokenExpired
	}
	for node := range r.UsedBy {
		member, known := stays[node]
		joining := !known && now.Sub(entry.At) < joinTime
		mayRenew := member && r.Expires.Sub(now) > nodeauth.TokenLife // if its certificate expires while it is away
		if joining || mayRenew {
			return false
		}
	}
	return true
}
