package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"grapevine/agent/access"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// authenticate finds the token of a request and stores it in c. Requests on the unix socket and on loopback need
// no token, because the operating system controls access to them. But a wrong token is refused there too, so
// that the client notices the mistake.
func (a *API) authenticate(c *call, op operation) error {
	if c.listener == Peers {
		c.token = c.forwardedToken()
		return nil
	}
	text := bearer(c.r)
	if c.listener == Remote && text == "" && op.role != anonymous {
		return a.authenticateCertificate(c)
	}
	_, ours := access.NameIn(text)
	if !ours && (text == "" || op.bearer && c.listener != Remote) {
		return nil
	}
	behind := a.waitingReason() // before the store is read, because the token may arrive in between
	token, err := access.Find(a.Store.View(), text, a.Now())
	if err != nil {
		a.wrongTokens.wait(c.r.Context(), hostOf(c.r.RemoteAddr))
		if ours && behind != "" {
			return codeNotReady.errorf("this node can't check the token yet: %s; try again later, or on another node", behind)
		}
		return codeUnauthorized.errorf("%v", err)
	}
	c.token = &token
	return nil
}

// authenticateCertificate stores the access of the client's certificate in c. The listener has verified that an authority
// of Config.AdminClientCA has issued it.
func (a *API) authenticateCertificate(c *call) error {
	if c.r.TLS == nil || len(c.r.TLS.VerifiedChains) == 0 {
		return codeUnauthorized.errorf("this address needs a token: create one with agent token create on a node, and send it as Authorization: Bearer TOKEN; " +
			"or a client certificate, if the node runs with --admin-client-ca")
	}
	token, err := access.OfCertificate(c.r.TLS.PeerCertificates[0], a.Now())
	if err != nil {
		return codeDenied.errorf("%v", err)
	}
	c.token = &token
	return nil
}

// authorize checks that the token of a request allows the operation.
func (a *API) authorize(c *call, op operation) error {
	if op.role == "" || op.scope == 0 {
		return codeDenied.errorf("operation %s has no access rule; this is a bug", op.name)
	}
	if c.token == nil {
		return nil
	}
	if err := c.allows(op); err != nil {
		return err
	}
	harmless := op.role == anonymous || op.role == access.RoleRead || op.withoutLeader
	if harmless || c.token.Hash == "" || a.CutOff == nil || a.CutOff() <= cutOffAfter {
		return nil
	}
	return codeNoQuorum.errorf("this node has had no contact with the cluster's leader for %s, so it can't check whether token %q was revoked: "+
		"until it finds a leader, tokens can only read; try again later, or on another node", a.CutOff().Round(time.Second), c.token.Name)
}

// allows checks the role and the prefixes of the request's token.
func (c *call) allows(op operation) error {
	switch {
	case op.role != anonymous && !c.token.Allows(op.role):
		return codeDenied.errorf("%s has the role %s, but this request (%s) needs the role %s", c.author(), c.token.Role, op.purpose(), op.role)
	case len(c.token.Prefixes) == 0:
		return nil
	}
	switch op.scope {
	case keyInPath:
		return c.covers(c.rest)
	case prefixInQuery:
		return c.covers(c.query["prefix"])
	case noKeys, keysInBody:
		return nil
	}
	return c.limited("this request (%s) needs a token without --prefix", op.purpose())
}

// endWithToken calls cancel when the token expires or is revoked, or when the client certificate expires. endWithToken
// blocks until then, or until ctx is done.
func (a *API) endWithToken(ctx context.Context, cancel context.CancelFunc, token access.Token) {
	defer cancel()
	var expired <-chan time.Time
	if !token.Expires.IsZero() {
		timer := time.NewTimer(token.Expires.Sub(a.Now()))
		defer timer.Stop()
		expired = timer.C
	}
	for {
		changed := a.Store.Changed()
		if now, there := access.Read(a.Store.View(), token.Name); token.Hash != "" && (!there || now.Hash != token.Hash) {
			return
		}
		select {
		case <-changed:
		case <-expired:
			return
		case <-ctx.Done():
			return
		}
	}
}

// cutOffAfter is the time without contact to a leader after which a node refuses changes from clients with tokens.
const cutOffAfter = time.Minute

// covers returns an error unless the request's token may use a key, or all keys under a prefix.
func (c *call) covers(key string) error {
	if c.token == nil || c.token.Covers(key) {
		return nil
	}
	if key == "" {
		return c.limited("it can't be used for all keys")
	}
	return c.limited("it can't be used for %q", key).about(key)
}

// limited returns the failure for a request that the prefixes of its token don't allow.
func (c *call) limited(format string, args ...any) *failure {
	f := codeDenied.errorf("token %q is limited to keys under %s: %s", c.token.Name, strings.Join(c.token.Prefixes, ", "), fmt.Sprintf(format, args...))
	f.prefixes = c.token.Prefixes
	return f
}

// coversAll calls covers for all keys of a transaction, except for the records of rollouts. No client can write these itself.
func (c *call) coversAll(t kv.Txn) error {
	ops := slices.Concat(t.Then, t.Else)
	for _, compare := range t.Compare {
		own := isRecord(compare.Key) && slices.ContainsFunc(ops, func(op kv.Op) bool { return op.Key == compare.Key })
		if err := c.covers(string(compare.Key)); err != nil && !own {
			return err
		}
	}
	for _, op := range ops {
		if err := c.covers(string(op.Key) + op.Prefix); err != nil && !isRecord(op.Key) {
			return err
		}
	}
	return nil
}

// AccessRequest is the body of POST /v1/access.
type AccessRequest struct {
	Name     string   `json:"name" doc:"name of the token, which is recorded as the author of changes"`
	Role     string   `json:"role" doc:"read, write (includes read), announce, or admin (includes all)"`
	Prefixes []string `json:"prefixes,omitempty" doc:"prefixes of the keys that it may use; none: all keys"`
	TTL      string   `json:"ttl,omitempty" doc:"how long it is valid, such as 720h; absent: until it is revoked"`
}

// NewAccess is the response to POST /v1/access.
type NewAccess struct {
	Secret  string       `json:"token" doc:"the secret for the header Authorization: Bearer TOKEN; it is not stored anywhere"`
	Notices []spec.Fault `json:"notices,omitempty" doc:"remarks on the prefixes, for example that keys of the gateway were probably meant"`
	Access
}

// Access describes a token for the API.
type Access struct {
	Name     string    `json:"name" doc:"its name"`
	Role     string    `json:"role" doc:"read, write, announce or admin"`
	Prefixes []string  `json:"prefixes" doc:"prefixes of the keys that it may use; none: all keys"`
	Created  time.Time `json:"created" doc:"when it was created"`
	By       string    `json:"by" doc:"who created it"`
	Expires  time.Time `json:"expires,omitzero" doc:"when it expires; absent: it is valid until it is revoked"`
}

// AccessList is the response to GET /v1/access.
type AccessList struct {
	Tokens []Access `json:"tokens" doc:"the tokens that are not revoked, sorted by name"`
}

func accessOf(t access.Token) Access {
	return Access{Name: t.Name, Role: string(t.Role), Prefixes: append([]string{}, t.Prefixes...), Created: t.Created, By: t.By, Expires: t.Expires}
}

func accessOperations(a *API) []operation {
	noSuchToken := answer{status: 404, text: "not_found: there is no such token", document: Problem{}}
	return []operation{
		{
			name: "createAccess", method: http.MethodPost, path: "/v1/access", serve: a.createAccess,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Create a token for the API",
			text:    "The name must not be in use. Only the hash of the secret is stored.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: AccessRequest{}, limit: maxSmallBody},
			answers: changeAnswers(NewAccess{}, "the token", conflicting),
		},
		{
			name: "listAccess", method: http.MethodGet, path: "/v1/access", serve: a.listAccess,
			role: access.RoleAdmin, scope: allKeys,
			summary: "The tokens for the API, without their secrets",
			answers: []answer{{status: 200, text: "the tokens", document: AccessList{}}},
		},
		{
			name: "revokeAccess", method: http.MethodDelete, path: "/v1/access/{name}", serve: a.revokeAccess,
			role: access.RoleAdmin, scope: allKeys,
			summary: "Revoke a token for the API",
			text:    "Each node refuses the token as soon as it has received the change.",
			params:  []param{timeoutParam},
			answers: changeAnswers(Revoked{}, "the token is no longer valid", noSuchToken),
		},
	}
}

func (a *API) createAccess(c *call) error {
	var doc AccessRequest
	if err := c.document(maxSmallBody, &doc); err != nil {
		return err
	}
	now, err := a.timeToStore(c)
	if err != nil {
		return err
	}
	wanted, err := doc.token(now)
	if err != nil {
		return err
	}
	var notices []spec.Fault
	for _, prefix := range wanted.Prefixes {
		notice, err := spec.CheckPrefix(prefix)
		if err != nil {
			return codeBadRequest.errorf("prefix %v", err)
		}
		if notice != nil {
			notices = append(notices, *notice)
		}
	}
	wanted.By = c.author()
	secret, token := access.New(wanted)
	value, err := json.Marshal(token)
	if err != nil {
		return err
	}
	key := kv.Key(access.Prefix + token.Name)
	return a.ask(c, func(ctx context.Context) (any, error) {
		result, err := a.Log.Propose(ctx, kv.Txn{
			Compare: []kv.Compare{{Key: key, Target: kv.TargetAbsent, Op: kv.Equal}}, Then: []kv.Op{kv.Put(key, value)},
			ID: c.id, By: c.by(), At: token.Created, Message: "token " + token.Name + " created",
		})
		if err == nil && !result.Succeeded {
			err = codeConflict.errorf("token %q exists already: revoke it first, or choose another name", token.Name)
		}
		if err == nil {
			c.audited = true
			a.Logger.Info("audit: token created", "by", c.author(), "token", token.Name, "role", token.Role, "prefixes", token.Prefixes)
		}
		return NewAccess{Secret: secret, Notices: notices, Access: accessOf(token)}, err
	})
}

// token validates the request and returns the token to create, still without its secret.
func (r AccessRequest) token(now time.Time) (t access.Token, err error) {
	t = access.Token{Name: r.Name, Role: access.Role(r.Role), Prefixes: r.Prefixes, Created: now.UTC().Truncate(time.Second)}
	if _, err := kv.ParseKey(access.Prefix + r.Name); err != nil || r.Name == "" || strings.Contains(r.Name, "/") || len(r.Name) > 63 {
		return t, codeBadRequest.errorf("name %.80q: must be 1 to 63 letters, digits, dots, hyphens and underscores", r.Name)
	}
	if !slices.Contains(access.Roles(), t.Role) {
		return t, codeBadRequest.errorf("role %.80q: must be read, write, announce or admin", r.Role)
	}
	for _, prefix := range r.Prefixes {
		if err := checkPrefix(prefix); err != nil || prefix == "" {
			return t, codeBadRequest.errorf("prefix %.80q: must be the start of a key, such as gateway/routes/", prefix)
		}
	}
	if len(r.Prefixes) > 0 && (t.Role == access.RoleAdmin || t.Role == access.RoleAnnounce) {
		return t, codeBadRequest.errorf("prefixes: can be set only for the roles read and write, not for %s", t.Role)
	}
	if r.TTL != "" {
		ttl, err := time.ParseDuration(r.TTL)
		if err != nil || ttl < time.Second {
			return t, codeBadRequest.errorf("ttl %.80q: must be a duration of at least 1s, such as 720h", r.TTL)
		}
		t.Expires = t.Created.Add(ttl)
	}
	return t, nil
}

func (a *API) listAccess(c *call) error {
	list := AccessList{Tokens: []Access{}}
	for _, token := range access.List(a.Store.View()) {
		list.Tokens = append(list.Tokens, accessOf(token))
	}
	c.answer(http.StatusOK, list)
	return nil
}

func (a *API) revokeAccess(c *call) error {
	if _, there := access.Read(a.Store.View(), c.rest); !there {
		return codeNotFound.errorf("token %.80q: does not exist", c.rest)
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		_, err := a.Log.Propose(ctx, kv.Txn{
			Then: []kv.Op{kv.Delete(kv.Key(access.Prefix + c.rest))}, ID: c.id, By: c.by(), At: a.Now(), Message: fmt.Sprintf("token %s revoked", c.rest),
		})
		if err == nil {
			c.audited = true
			a.Logger.Info("audit: token revoked", "by", c.author(), "token", c.rest)
		}
		return Revoked{ID: c.rest}, err
	})
}
