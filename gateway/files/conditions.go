package files

import (
	"net/http"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/steps/action"
)

// check evaluates the conditions of a request in the order of RFC 9110 §13.2.2. It returns 200, 304 or 412.
func (v version) check(fields exchange.Fields) (status int) {
	if fields.Has("If-Match") {
		if !action.MatchesTag(fields, "If-Match", v.etag) {
			return http.StatusPreconditionFailed
		}
	} else if since, ok := dateOf(fields, "If-Unmodified-Since"); ok && v.modified.After(since) {
		return http.StatusPreconditionFailed
	}
	if fields.Has("If-None-Match") {
		if action.MatchesWeakly(fields, "If-None-Match", v.etag) {
			return http.StatusNotModified
		}
	} else if since, ok := dateOf(fields, "If-Modified-Since"); ok && !v.modified.IsZero() && !v.modified.After(since) {
		return http.StatusNotModified
	}
	return http.StatusOK
}

// isCurrent evaluates If-Range (RFC 9110 §13.1.5). It reports whether the part that the client already has belongs to
// this version of the file. It returns true if the request has no If-Range.
func (v version) isCurrent(fields exchange.Fields) bool {
	condition := fields.Get("If-Range")
	if condition == nil || string(condition) == string(v.etag) {
		return true
	}
	date, ok := dateOf(fields, "If-Range")
	return ok && !v.modified.IsZero() && v.modified.Equal(date)
}

func dateOf(fields exchange.Fields, name string) (date time.Time, ok bool) {
	value := fields.Get(name)
	if value == nil {
		return date, false
	}
	date, err := http.ParseTime(string(value))
	return date, err == nil
}
