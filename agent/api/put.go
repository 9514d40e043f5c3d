package api

import (
	"bytes"
	"encoding/json"
	"net/http"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

func (a *API) put(c *call) error {
	key, err := writable(c.rest)
	if err != nil {
		return err
	}
	if media, _ := mediaType(c.r); media == typeBytes && !isFreeKey(c.rest) && c.listener.onTCP() {
		return codeContentType.errorf("Content-Type %q: is for free keys only; %s takes %s, %s or %s",
			typeBytes, key, typeJSON, typeYAML, typeShorthand).about(string(key))
	}
	data, err := c.read(maxValueBody)
	if err != nil {
		return err
	}
	value, err := a.seal(decode(c.rest, data, c.form()))
	if err != nil {
		return err
	}
	conditions, err := preconditionsOf(c.r.Header, a.epoch())
	if err != nil {
		return err
	}
	if c.form() == spec.FormShorthand {
		value.Notices = append(value.Notices, a.removedFields(key, value.JSON)...)
	}
	w, created, err := a.putUnder(c, conditions, key, value.JSON)
	switch {
	case err != nil:
		return err
	case !w.result.Succeeded:
		return conflict(a.Store.View(), key)
	}
	// The ETag is sent only if the value was stored exactly as it was received (RFC 9110 §9.3.4).
	if w.inStore() && bytes.Equal(data, value.JSON) {
		c.w.Header().Set("ETag", etag(w.result.Rev))
	}
	status := w.status()
	if created && w.inStore() && status == http.StatusOK {
		status = http.StatusCreated
	}
	a.answerPut(c, status, key, value, w)
	return nil
}

// decode decodes a body. For a free key, it only checks that the body matches its content type and can be
// stored.
func decode(key string, data []byte, form spec.Form) (spec.Decoded, error) {
	value, err := spec.Decode(key, data, form)
	if err == nil && isFreeKey(key) && form == spec.FormJSON && !json.Valid(data) {
		return spec.Decoded{}, spec.Fault{Key: key, Problem: "is not JSON, although its content type is application/json"}
	}
	return value, err
}

// putUnder writes the value if the preconditions hold. It reports whether the key was created.
func (a *API) putUnder(c *call, p preconditions, key kv.Key, value []byte) (w keyWrite, created bool, err error) {
	put := kv.Put(key, value)
	if p.match != nil {
		w, err = a.writeUnder(c, p, key, put)
		return w, false, err
	}
	t := kv.Txn{Compare: []kv.Compare{{Key: key, Target: kv.TargetAbsent, Op: kv.Equal}}, Then: []kv.Op{put}}
	if p.none == nil {
		t.Else = t.Then
	}
	w, err = a.write(c, t)
	created = err == nil && w.result.Succeeded
	switch {
	case err != nil || created || p.none != nil && p.none.any:
		return w, created, err
	case p.none == nil:
		w.result.Succeeded = true // the Else branch has written the value
		return w, false, nil
	}
	w, err = a.writeUnder(c, p, key, put)
	return w, false, err
}

func (a *API) answerPut(c *call, status int, key kv.Key, value spec.Decoded, w keyWrite) {
	shown, encoding := wireValue(value.JSON)
	c.answer(status, Written{
		Key: string(key), Rev: w.result.Rev.String(), Value: shown, Encoding: encoding,
		Applied: w.applied, DryRun: w.dryRun, Notices: join(value.Notices, w.notices), Rollout: w.started,
	})
}
