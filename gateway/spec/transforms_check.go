package spec

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

func (h *HeaderChanges) check(c *checks) {
	for name := range h.Set {
		checkHeader(c, "set."+string(name), name)
	}
	for name := range h.Append {
		checkHeader(c, "append."+string(name), name)
	}
	for i, name := range h.Remove {
		checkHeader(c, fmt.Sprintf("remove[%d]", i), name)
	}
	h.checkDuplicates(c)
	h.checkFromRequest(c)
	unique(c, "onlySuccess", h.OnlySuccess)
	for i, name := range h.OnlySuccess {
		_, isSet := h.Set[name]
		_, isAppended := h.Append[name]
		_, isFromRequest := h.FromRequest[name]
		if !isSet && !isAppended && !isFromRequest {
			c.fault(fmt.Sprintf("onlySuccess[%d]", i), "must be a name in set, append or fromRequest, with the same spelling")
		}
	}
}

// IsSuccess reports whether a response with the status gets the headers in HeaderChanges.OnlySuccess.
func IsSuccess(status int) bool {
	switch status {
	case 200, 201, 204, 206, 301, 302, 303, 304, 307, 308:
		return true
	}
	return false
}

func checkHeader(c *checks, field string, name HeaderName) {
	if isHopHeader(string(name)) {
		c.fault(field, "header %s belongs to the connection: only the gateway may set it", name)
	}
}

// checkDuplicates refuses two names that are equal in CGI, such as X_Id and X-Id (RFC 3875 §4.1.18), because
// setting one of them replaces the other.
func (h *HeaderChanges) checkDuplicates(c *checks) {
	set := map[string]HeaderName{}
	for _, name := range slices.Sorted(maps.Keys(h.Set)) {
		if first, ok := set[cgiName(name)]; ok {
			c.fault("set."+string(name), "is the same header as %s to some backends: give one of them", first)
		}
		set[cgiName(name)] = name
	}
	for i, name := range h.Remove {
		if _, ok := set[cgiName(name)]; ok && !isHost(string(name)) {
			c.fault(fmt.Sprintf("remove[%d]", i), "is not needed with set, which replaces the header")
		}
	}
}

func cgiName(name HeaderName) string {
	return strings.ToLower(strings.ReplaceAll(string(name), "_", "-"))
}

// check refuses changes of headers that the gateway sets itself.
func (t *Transforms) check(c *checks) {
	if t.ForwardPrefix && t.RestorePaths {
		c.notice("restorePaths", "adds the prefix a second time, as in /app/app/login, if the backend uses the one from forwardPrefix: set only one of them")
	}
	if r := t.Request; r != nil {
		checkRequestChanges(c, "request", r)
		refuse(c.faultSince1, "request", isAttempt, r.Set, r.Append, r.Remove, "the gateway uses it to number retries")
	}
	if t.Query != nil {
		noticeSecrets(c, "query.set", t.Query.Set)
	}
	if r := t.Response; r != nil {
		noticeSecrets(c, "response.set", r.Set)
		noticeSecrets(c, "response.append", r.Append)
		noticeSecrets(c, "response.fromRequest", r.FromRequest)
		for name := range r.FromRequest {
			if isHost(string(name)) {
				c.fault("response.fromRequest."+string(name), "a response has no host")
			}
		}
		noticeCacheControl(c, "response.set", r.Set)
		noticeCacheControl(c, "response.append", r.Append)
		refuse(c.fault, "response", isHost, r.Set, r.Append, r.Remove, "a response has no host")
		for i, name := range r.Remove {
			if strings.EqualFold(string(name), "date") {
				c.notice(fmt.Sprintf("response.remove[%d]", i), "every response has a Date: the gateway's replaces the backend's")
			}
		}
	}
}

// ChangesHeaders reports whether the share has request or response.
func (s Share) ChangesHeaders() bool { return s.Request != nil || s.Response != nil }

func (s *Share) check(c *checks) {
	(&Transforms{Request: s.Request, Response: s.Response}).check(c)
	if s.Request != nil {
		for _, h := range s.Request.secretHeaders("request", false) {
			c.fault(h.Field, "can't contain secret:NAME in a split: use transforms.request")
		}
	}
	if s.Request != nil && s.Request.FromRequest != nil {
		c.fault("request.fromRequest", "is not for a split: use transforms.request")
	}
	if s.Response != nil && s.Response.FromRequest != nil {
		c.fault("response.fromRequest", "is not for a split: use transforms.response")
	}
	if s.Response != nil && s.Response.OnlySuccess != nil {
		c.fault("response.onlySuccess", "is not for a split: use transforms.response")
	}
}

func (m *Mirror) check(c *checks) {
	if m.Headers != nil {
		checkRequestChanges(c, "headers", m.Headers)
		if m.Headers.FromRequest != nil {
			c.fault("headers.fromRequest", "is not for a mirror: copies have the headers of transforms.request.fromRequest")
		}
	}
}

// checkRequestChanges refuses changes that would break a forwarded request. A route can set the host for the backend
// in the same way as a header.
func checkRequestChanges(c *checks, where string, h *HeaderChanges) {
	for name, value := range h.Set {
		checkAuthority(c, where+".set."+string(name), name, value)
	}
	h.checkSecrets(c, where)
	if h.OnlySuccess != nil {
		c.fault(where+".onlySuccess", "is only for transforms.response")
	}
	refuse(c.fault, where, isHost, nil, h.Append, h.Remove, "the host can only be set")
	refuse(c.fault, where, isVia, h.Set, h.Append, h.Remove, "the gateway uses it to detect loops")
}

func checkAuthority(c *checks, field string, name HeaderName, value HeaderValue) {
	if !isHost(string(name)) || c.failed(field) {
		return
	}
	if _, err := parseHostPort(string(value)); err != nil {
		c.fault(field, "must be host or host:port: %v", err)
	}
}

// refuse reports the same problem for every change of a header.
func refuse(
	report func(field, problem string, args ...any), where string, is func(name string) bool,
	set, added map[HeaderName]HeaderValue, removed []HeaderName, problem string,
) {
	for name := range set {
		if is(string(name)) {
			report(fmt.Sprintf("%s.set.%s", where, name), "%s", problem)
		}
	}
	for name := range added {
		if is(string(name)) {
			report(fmt.Sprintf("%s.append.%s", where, name), "%s", problem)
		}
	}
	for i, name := range removed {
		if is(string(name)) {
			report(fmt.Sprintf("%s.remove[%d]", where, i), "%s", problem)
		}
	}
}

func isHost(name string) bool { return strings.EqualFold(name, "host") }

func isVia(name string) bool { return strings.EqualFold(name, "via") }

// isAttempt reports whether name is headers.Attempt, maybe spelled with "_".
func isAttempt(name string) bool { return cgiName(HeaderName(name)) == "x-gateway-attempt" }
