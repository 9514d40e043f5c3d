package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"grapevine/agent/secrets"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// view returns the current view, or the past one for ?at=.
func (a *API) view(c *call) (kv.View, error) {
	if err := a.awaitRequired(c); err != nil {
		return kv.View{}, err
	}
	now := a.Store.View()
	if c.query["at"] == "" {
		return now, nil
	}
	rev, err := kv.ParseRev(c.query["at"], now.Rev().Epoch)
	if err != nil {
		return now, codeBadRequest.errorf("at: %v", err)
	}
	return a.Store.At(rev)
}

func (a *API) get(c *call) error {
	key, err := readable(c.rest)
	if err != nil {
		return err
	}
	view, err := a.view(c)
	if err != nil {
		return err
	}
	entry, ok := view.Get(key)
	if !ok && c.query.on("file") && strings.HasPrefix(string(key), plan.ConsumerPrefix) {
		return a.getFromFile(c, key, view)
	}
	if !ok {
		return a.missing(key, view)
	}
	conditions, err := preconditionsOf(c.r.Header, view.Rev().Epoch)
	if err != nil {
		return err
	}
	entry = c.visible(entry)
	status := conditions.read(entry)
	if status == http.StatusPreconditionFailed {
		return conflict(view, key)
	}
	c.w.Header().Set("ETag", etag(entry.ModRev))
	if status == http.StatusNotModified {
		c.w.WriteHeader(status)
		return nil
	}
	if c.query.on("detail") {
		c.answer(http.StatusOK, envelope(entry))
		return nil
	}
	return writeValue(c, entry.Value)
}

// getFromFile responds with the consumer that the configuration files define. A node without a gateway does not keep them.
func (a *API) getFromFile(c *call, key kv.Key, view kv.View) error {
	if a.Gateway == nil {
		return codeRefused.errorf("node %q runs no gateway, so it does not know whether a configuration file defines %s; ask another node, with --node", a.Node().Name, key)
	}
	consumer := a.Gateway.Table().FileConsumer(plan.IDOf(string(key)))
	if consumer == nil {
		return a.missing(key, view)
	}
	entry := c.visible(kv.Entry{Key: key, Value: spec.Encode(consumer)})
	if c.query.on("detail") {
		c.answer(http.StatusOK, envelope(entry))
		return nil
	}
	return writeValue(c, entry.Value)
}

func (a *API) missing(key kv.Key, view kv.View) error {
	f := codeNotFound.errorf("key %q: not found at revision %s", key, view.Rev()).about(string(key))
	if a.Gateway != nil {
		f.file = a.Gateway.Table().PlaceInFile(string(key))
	}
	if f.file != "" {
		f.detail = fmt.Sprintf("key %q: is defined in %s, and not in the store", key, f.file)
	}
	return f
}

// writeValue responds with the bytes of a value. Values that are not JSON get a media type that browsers don't render.
func writeValue(c *call, value []byte) error {
	value = secrets.Redact(value)
	media := typeBytes
	if json.Valid(value) {
		media = typeJSON
	}
	c.w.Header().Set("Content-Type", media)
	_, err := c.w.Write(value)
	return err
}

// list responds with the entries under a prefix, encoded one by one, because there may be many.
func (a *API) list(c *call) error {
	prefix := c.query["prefix"]
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	view, err := a.view(c)
	if err != nil {
		return err
	}
	c.w.Header().Set("Content-Type", typeJSON)
	out := bufio.NewWriter(c.w)
	if err := c.writeListing(out, view, prefix); err != nil {
		return err
	}
	return out.Flush()
}

// checkPrefix returns an error for a prefix that no key can have. The empty prefix means every key.
func checkPrefix(prefix string) error {
	if prefix == "" {
		return nil
	}
	_, err := kv.ParseKey(strings.TrimSuffix(prefix, "/"))
	return err
}

func (c *call) writeListing(w io.Writer, view kv.View, prefix string) error {
	field, keysOnly := "entries", c.query.on("keys")
	if keysOnly {
		field = "keys"
	}
	if _, err := io.WriteString(w, `{"rev":"`+view.Rev().String()+`","`+field+`":[`); err != nil {
		return err
	}
	first := true
	for entry := range view.Under(prefix) {
		if !first {
			if _, err := io.WriteString(w, ","); err != nil {
				return err
			}
		}
		first = false
		if err := encode(w, element(c.visible(entry), keysOnly)); err != nil {
			return err
		}
	}
	_, err := io.WriteString(w, "]}\n")
	return err
}

func element(entry kv.Entry, keyOnly bool) any {
	if keyOnly {
		return entry.Key
	}
	return envelope(entry)
}
