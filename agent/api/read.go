package api

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"grapevine/agent/operation"
	"grapevine/agent/secrets"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// view returns the current view, or the past one for ?at=.
func (a *API) view(c *operation.Call) (kv.View, error) {
	if err := a.awaitRequired(c); err != nil {
		return kv.View{}, err
	}
	if c.Query["at"] == "" {
		return a.Store.View(), nil
	}
	return a.viewIn(c, "at")
}

func (a *API) get(c *operation.Call) error {
	key, err := operation.ReadableKey(c.Rest)
	if err != nil {
		return err
	}
	view, err := a.view(c)
	if err != nil {
		return err
	}
	entry, ok := view.Get(key)
	if !ok && c.Query.On("file") && strings.HasPrefix(string(key), plan.ConsumerPrefix) {
		return a.getFromFile(c, key, view)
	}
	if !ok {
		return a.missing(key, view)
	}
	conditions, err := operation.PreconditionsOf(c.R.Header, view.Rev().Epoch)
	if err != nil {
		return err
	}
	entry = visible(c, entry)
	status := conditions.Read(entry)
	if status == http.StatusPreconditionFailed {
		return operation.Conflict(view, key)
	}
	c.W.Header().Set("ETag", operation.ETag(entry.ModRev))
	if status == http.StatusNotModified {
		c.W.WriteHeader(status)
		return nil
	}
	return writeValue(c, entry)
}

// getFromFile responds with the consumer that the configuration files define. A node without a gateway does not keep them.
func (a *API) getFromFile(c *operation.Call, key kv.Key, view kv.View) error {
	if a.Gateway == nil {
		return operation.CodeRefused.Errorf("node %q runs no gateway, so it does not know whether a configuration file defines %s; ask another node, with --node", a.BareNode().Name, key)
	}
	consumer := a.Gateway.Table().FileConsumer(plan.IDOf(string(key)))
	if consumer == nil {
		f := failureOf(a.missing(key, view))
		// A team may not choose freely, so the refusal of its write says what to do.
		f.NeedsTenant = !c.Scope().IsTeam() && a.Gateway.Table().Plan().Settings.Tenancy.BindsCallers()
		return f
	}
	entry := visible(c, kv.Entry{Key: key, Value: spec.Encode(consumer)})
	if err := c.CheckCopy(string(key), entry.Value); err != nil {
		return err
	}
	return writeValue(c, entry)
}

func (a *API) missing(key kv.Key, view kv.View) error {
	f := operation.CodeNotFound.Errorf("key %q: not found at revision %s", key, view.Rev()).About(string(key))
	if a.Gateway != nil {
		f.File = a.Gateway.Table().PositionInFile(string(key))
	}
	if f.File != "" {
		f.Detail = fmt.Sprintf("key %q: is defined in %s, and not in the store", key, f.File)
	}
	return f
}

// writeValue responds with the bytes of a value. Values that are not JSON get a media type that browsers don't render.
func writeValue(c *operation.Call, entry kv.Entry) error {
	if c.Query.On("detail") {
		return c.OK(envelope(entry))
	}
	value := secrets.Redact(entry.Value)
	media := operation.TypeBytes
	if json.Valid(value) {
		media = operation.TypeJSON
	}
	c.W.Header().Set("Content-Type", media)
	_, err := c.W.Write(value)
	return err
}

// list responds with the entries under a prefix, encoded one by one, because there may be many.
func (a *API) list(c *operation.Call) error {
	prefix := c.Query["prefix"]
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	view, err := a.view(c)
	if err != nil {
		return err
	}
	c.W.Header().Set("Content-Type", operation.TypeJSON)
	return writeListing(c, bufio.NewWriter(c.W), view, prefix)
}

// checkPrefix returns an error for a prefix that no key can have. The empty prefix means every key.
func checkPrefix(prefix string) error {
	if prefix == "" {
		return nil
	}
	_, err := kv.ParseKey(strings.TrimSuffix(prefix, "/"))
	return err
}

func writeListing(c *operation.Call, w *bufio.Writer, view kv.View, prefix string) error {
	field, keysOnly := "entries", c.Query.On("keys")
	if keysOnly {
		field = "keys"
	}
	head := `{"rev":"` + view.Rev().String() + `",`
	if !c.Owns(prefix) {
		head += `"prefixes":["` + strings.Join(c.Prefixes(), `","`) + `"],` // they have no characters that JSON escapes
	}
	w.WriteString(head + `"` + field + `":[`) // w keeps its first error for later calls
	separator := ""
	for entry := range c.Seen(view.Under(prefix)) {
		w.WriteString(separator)
		separator = ","
		var element any = entry.Key
		if !keysOnly {
			element = envelope(visible(c, entry))
		}
		if err := operation.Encode(w, element); err != nil {
			return err
		}
	}
	w.WriteString("]}\n")
	return w.Flush()
}

// awaitRequired waits until the store has the revision that the request requires.
func (a *API) awaitRequired(c *operation.Call) error {
	least, err := a.revisionIn(c, "atLeast", kv.Rev{})
	if err != nil {
		return err
	}
	return a.withTimeLimit(c, func(ctx context.Context) error {
		if c.Query["consistency"] == "linearizable" {
			if err := a.Cluster.Read(ctx); err != nil {
				return err
			}
		}
		return a.awaitRevision(ctx, least)
	})
}

// awaitRevision waits until the store has the revision or a later one.
func (a *API) awaitRevision(ctx context.Context, least kv.Rev) error {
	for {
		changed := a.Store.Changed()
		now := a.Store.View().Rev()
		if now.Compare(least) >= 0 {
			return nil
		}
		select {
		case <-changed:
		case <-a.closing:
			return operation.CodeNotReady.Errorf("revision %s: this node is at %s and is stopping", least, now)
		case <-ctx.Done():
			if ctx.Err() == context.Canceled { // the client left
				return ctx.Err()
			}
			f := operation.CodeTimeout.Errorf("revision %s: this node did not reach it in time; it is at %s", least, now)
			f.Rev = now.String()
			return f
		}
	}
}
