package consumerservice

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"grapevine/agent/operation"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// ConsumerList is the response to GET /v1/consumers.
type ConsumerList struct {
	Consumers []ConsumerStatus `json:"consumers" doc:"the consumers, up to limit"`
	Total     int              `json:"total" doc:"the number of consumers that match search"`
}

// ConsumerStatus describes a consumer without its credentials.
type ConsumerStatus struct {
	Name        string              `json:"name" doc:"its name"`
	State       string              `json:"state" doc:"active, or why its requests are refused: invalid, revoked (it has no key and no password), disabled or expired"`
	Plan        string              `json:"plan,omitempty" doc:"the policy in its limits.rate"`
	PlanMissing bool                `json:"planMissing,omitempty" doc:"there is no valid policy of that name with by=caller, so the policies of the routes apply"`
	Keys        int                 `json:"keys" doc:"the number of its API keys"`
	Password    bool                `json:"password" doc:"it has a password"`
	Routes      []spec.RoutePattern `json:"routes,omitempty" doc:"the routes that it may use; absent: all"`
	Tenant      string              `json:"tenant,omitempty" doc:"the tenant that it belongs to; * or absent: it may use any"`
	Expires     time.Time           `json:"expires,omitzero" doc:"when its credentials expire; absent: never"`
}

// ConsumerDetails is the response to GET /v1/consumers/{name}.
type ConsumerDetails struct {
	ConsumerStatus
	Usage []CallerUsage `json:"usage" doc:"its requests for each quota"`
}

// RevokedConsumer is the response to POST /v1/consumers/{name}/revoke.
type RevokedConsumer struct {
	Name    string            `json:"name" doc:"its name"`
	Rev     string            `json:"rev" doc:"the revision of the change"`
	Applied operation.Applied `json:"applied" doc:"the nodes that serve it"`
	Notices []spec.Fault      `json:"notices,omitempty" doc:"findings about the consumer"`
}

// QuotaReset is the response to POST /v1/consumers/{name}/reset.
type QuotaReset struct {
	Name     string            `json:"name" doc:"its name"`
	Forgiven int64             `json:"forgiven" doc:"the requests that no longer count, summed over its quotas"`
	Applied  operation.Applied `json:"applied" doc:"the nodes that have applied the reset"`
}

// stateOf returns ConsumerStatus.State. s is nil for an invalid value.
func stateOf(s *spec.Consumer, now time.Time) string {
	switch {
	case s == nil:
		return "invalid"
	case len(s.Keys) == 0 && s.Password == "":
		return "revoked"
	case !s.IsEnabled():
		return "disabled"
	case s.IsExpired(now):
		return "expired"
	}
	return "active"
}

func statusOf(t operation.Table, name string, s *spec.Consumer, now time.Time) ConsumerStatus {
	status := ConsumerStatus{Name: name, State: stateOf(s, now)}
	if s != nil {
		status.Plan, status.Keys, status.Password = string(s.Plan()), len(s.Keys), s.Password != ""
		status.Routes, status.Expires = s.Routes, s.Expires.Time
		status.Tenant = string(s.Tenant)
		status.PlanMissing = s.Plan() != "" && !t.IsPlan(s.Plan())
	}
	return status
}

func listConsumers(c *operation.Call) error {
	selected, err := selectionOf(c, plan.ConsumerPrefix)
	if err != nil {
		return err
	}
	list, now := ConsumerList{Consumers: []ConsumerStatus{}}, c.Node.Now()
	for name, s := range c.Node.Table().Consumers("") {
		if !selected.matches(name) {
			continue
		}
		list.Total++
		if list.Total <= selected.limit {
			list.Consumers = append(list.Consumers, statusOf(c.Node.Table(), name, s, now))
		}
	}
	return c.OK(list)
}

// named returns the consumer that the path names, if the client may use its key. s is nil for an invalid value.
func named(c *operation.Call) (name string, s *spec.Consumer, err error) {
	name = strings.ToLower(c.Rest)
	if err := c.Covers(plan.ConsumerPrefix + name); err != nil {
		return "", nil, err
	}
	for first, s := range c.Node.Table().Consumers(name) {
		if first == name {
			return name, s, nil
		}
		break
	}
	return "", nil, notFound(name)
}

func getConsumer(c *operation.Call) error {
	name, s, err := named(c)
	if err != nil {
		return err
	}
	rows := usageOf(c, func(caller usage.Caller) bool { return caller.Kind == usage.Consumer && caller.Name == name }, name)
	rows = slices.DeleteFunc(rows, func(row CallerUsage) bool { return row.Policy == "" })
	return c.OK(ConsumerDetails{statusOf(c.Node.Table(), name, s, c.Node.Now()), rows})
}

func revokeConsumer(c *operation.Call) error {
	if err := c.Optional(new(operation.Nothing)); err != nil {
		return err
	}
	if err := c.Node.CatchUp(c); err != nil { // this node may lack the newest key
		return err
	}
	name := strings.ToLower(c.Rest)
	key := plan.ConsumerPrefix + name
	if err := c.Covers(key); err != nil {
		return err
	}
	consumer, unchanged, err := current(c, name)
	if err != nil {
		return err
	}
	consumer.Keys, consumer.Password = nil, ""
	value := spec.Encode(&consumer)
	if unchanged.Target == kv.TargetAbsent {
		if err := c.CheckCopy(key, value); err != nil {
			return err
		}
	}
	w, err := c.Node.Write(c, kv.Txn{
		Compare: []kv.Compare{unchanged}, Then: []kv.Op{kv.Put(kv.Key(key), value)},
		Message: cmp.Or(c.Query["message"], "consumer "+name+" revoked"),
	})
	if err != nil {
		return err
	}
	if !w.Result.Succeeded {
		return operation.CodeConflict.Errorf("consumer %q: was changed at the same time, and is not revoked; try again", name).About(key)
	}
	if unchanged.Target == kv.TargetAbsent {
		w.Notices = append(w.Notices, spec.Fault{Key: key, Problem: "now replaces the consumer of the configuration file; remove its credentials there too"})
	}
	c.Answer(w.Status(), RevokedConsumer{name, w.Result.Rev.String(), w.Applied, w.Notices})
	return nil
}

// current returns a copy of a consumer from the store, or else from the files, and the condition that it stays as it is.
func current(c *operation.Call, name string) (_ spec.Consumer, unchanged kv.Compare, _ error) {
	key := plan.ConsumerPrefix + name
	stored, inStore := c.Node.View().Get(kv.Key(key))
	if !inStore {
		if s := c.Node.Table().FileConsumer(name); s != nil {
			return *s, kv.IfAbsent(kv.Key(key)), nil
		}
		return spec.Consumer{}, unchanged, notFound(name)
	}
	decoded, err := spec.DecodeStored(key, stored.Value)
	if err != nil {
		return spec.Consumer{}, unchanged, operation.CodeRefused.Errorf("consumer %q: is invalid on this node, which refuses its requests; replace or delete %s", name, key)
	}
	return *decoded.Value.(*spec.Consumer), kv.IfModRev(kv.Key(key), stored.ModRev), nil
}

func notFound(name string) error {
	return operation.CodeNotFound.Errorf("consumer %.80q: not found; agent consumers list has the names", name).About(plan.ConsumerPrefix + name)
}

func resetConsumer(c *operation.Call, reset Reset) error {
	if err := c.Optional(new(operation.Nothing)); err != nil {
		return err
	}
	name, _, err := named(c)
	if err != nil {
		return err
	}
	if reset == nil {
		return operation.CodeRefused.Errorf("node %q can't reset quotas", c.Node.Name())
	}
	ctx, cancel := c.WithTimeout(c.Node.WaitBound)
	defer cancel()
	forgiven, applied := reset(ctx, name)
	c.Audited = true
	c.Node.Logger.Info("audit: quotas reset", "by", c.Author(), "consumer", name, "forgiven", forgiven)
	c.Answer(operation.WriteResult{Waited: true, Reached: applied.Nodes == applied.Of}.Status(), QuotaReset{name, forgiven, applied})
	return nil
}
