package revocationservice

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/auth/revocation"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/kv"
)

// RevocationRequest is the body of POST /v1/revocations. It has one of Subject, SessionID and TokenID.
type RevocationRequest struct {
	Subject   string `json:"subject,omitempty" doc:"end the sessions and tokens with this claim sub that exist now"`
	SessionID string `json:"sessionId,omitempty" doc:"end the sessions and tokens with this claim sid"`
	TokenID   string `json:"tokenId,omitempty" doc:"end the token with this claim jti"`
	Provider  string `json:"provider,omitempty" doc:"only for this provider; absent: all providers"`
	TTL       string `json:"ttl,omitempty" doc:"how long the revocation is kept, which must be as long as the sessions and tokens are valid; 720h by default"`
}

// Revocation describes sessions or tokens that have ended early.
type Revocation struct {
	revocation.Entry
	By string `json:"by" doc:"who has revoked them"`
}

// NewRevocation is the response to POST /v1/revocations.
type NewRevocation struct {
	Revocation
	Rev     string            `json:"rev" doc:"the revision of the change"`
	Applied operation.Applied `json:"applied" doc:"the nodes that serve it"`
	Notices []spec.Fault      `json:"notices,omitempty" doc:"clocks that differ, so that recent tokens may remain valid"`
}

// RevocationList is the response to GET /v1/revocations.
type RevocationList struct {
	Revocations []Revocation `json:"revocations" doc:"the revocations that have not expired, newest first"`
}

const (
	// defaultRevocationTTL is the longest lifetime of a session.
	defaultRevocationTTL = 720 * time.Hour
	maxRevocationTTL     = 10 * 365 * 24 * time.Hour
)

// The endpoints of this feature.
var (
	RevokeSessions  = operation.Post("revokeSessions", "/v1/revocations", apitoken.RoleWrite, operation.AllKeys)
	ListRevocations = operation.Get("listRevocations", "/v1/revocations", apitoken.RoleRead, operation.AllKeys)
)

// Operations returns the operations of the API.
func Operations() []operation.Operation {
	return []operation.Operation{
		{
			Endpoint: RevokeSessions, Serve: revokeSessions,
			Summary:   "End sessions of browsers and bearer tokens",
			Text:      "Each node refuses them as soon as it has received the change. This can't be undone, but the user can log in again.",
			Params:    operation.WriteParamsWithout("dryRun"),
			Body:      operation.SmallBody(RevocationRequest{}),
			Responses: operation.ChangeResponses(NewRevocation{}, "the revocation", operation.Response{Status: 202, Text: "it is stored, but not all requested nodes serve it yet", Document: NewRevocation{}}, operation.ClockSkew),
		},
		{
			Endpoint: ListRevocations, Serve: listRevocations,
			Summary:   "The revocations of sessions and tokens",
			Responses: operation.Responses(RevocationList{}, "the revocations"),
		},
	}
}

func revokeSessions(c *operation.Call) error {
	var doc RevocationRequest
	if err := c.Document(operation.MaxSmallBody, &doc); err != nil {
		return err
	}
	now, err := c.Node.TimeToStore(c)
	if err != nil {
		return err
	}
	entry, err := doc.entry(now)
	if err != nil {
		return err
	}
	if err := checkProvider(c, doc.Provider); err != nil {
		return err
	}
	if c.Query["message"] == "" {
		c.Query["message"] = fmt.Sprintf("%.80q revoked", entry.Subject+entry.SessionID+entry.TokenID)
	}
	w, err := c.Node.Write(c, kv.Txn{Then: []kv.Op{entry.Put(entry.Key(rand.Text()))}})
	if err != nil {
		return err
	}
	made := NewRevocation{Revocation: Revocation{entry, c.By()}, Rev: w.Result.Rev.String(), Applied: w.Applied}
	if entry.TokenID == "" {
		if made.Notices, err = checkCutoff(c, entry.At); err != nil {
			return err
		}
	}
	c.Answer(w.Status(), made)
	return nil
}

// checkProvider refuses the name of a provider that doesn't exist, because such a revocation would have no effect. A node
// without a gateway doesn't know the providers.
func checkProvider(c *operation.Call, name string) error {
	if name == "" || c.Node.Table() == nil {
		return nil
	}
	if known := c.Node.Table().ProviderNames(); !slices.Contains(known, name) {
		return operation.CodeBadRequest.Errorf("provider %.80q: is not in gateway/config/auth, which has %q; without a provider, the revocation applies to all", name, known)
	}
	return nil
}

func (r RevocationRequest) entry(now time.Time) (e revocation.Entry, err error) {
	e = revocation.Entry{Provider: r.Provider, Subject: r.Subject, SessionID: r.SessionID, TokenID: r.TokenID, At: now.UTC().Truncate(time.Millisecond)}
	names := slices.DeleteFunc([]string{r.Subject, r.SessionID, r.TokenID}, func(name string) bool { return name == "" })
	if len(names) != 1 {
		return e, operation.CodeBadRequest.Errorf("a revocation needs exactly one of subject, sessionId and tokenId")
	}
	for _, name := range []string{names[0], r.Provider} {
		if len(name) > revocation.MaxName || strings.ContainsFunc(name, unicode.IsControl) || name != strings.TrimSpace(name) {
			return e, operation.CodeBadRequest.Errorf("%.80q: must be one line of at most %d bytes, without spaces around it", name, revocation.MaxName)
		}
	}
	ttl := defaultRevocationTTL
	if r.TTL != "" {
		if ttl, err = time.ParseDuration(r.TTL); err != nil || ttl < time.Second || ttl > maxRevocationTTL {
			return e, operation.CodeBadRequest.Errorf("ttl %.80q: must be a duration between 1s and 87600h, such as 24h%s", r.TTL, userinput.DaysHint(r.TTL))
		}
	}
	e.Expires = e.At.Add(ttl)
	return e, nil
}

func listRevocations(c *operation.Call) error {
	list := RevocationList{Revocations: []Revocation{}}
	for stored, entry := range revocation.All(c.Node.View()) {
		if c.Node.Now().Before(entry.Expires) {
			list.Revocations = append(list.Revocations, Revocation{*entry, stored.By})
		}
	}
	slices.SortStableFunc(list.Revocations, func(x, y Revocation) int { return y.At.Compare(x.At) })
	return c.OK(list)
}

// checkCutoff tells whether a revocation that was stored with the cluster's time covers all present tokens. These have the
// time of their issuer, so it doesn't if the cluster's time is behind.
func checkCutoff(c *operation.Call, at time.Time) ([]spec.Fault, error) {
	if c.Node.ClocksAhead == nil {
		return nil, nil
	}
	nodes, many := c.Node.ClocksAhead()
	if nodes == "" {
		return nil, nil
	}
	problem := "the revocation is stored, and ends what was issued until " + at.Format(time.RFC3339) + " by the voters' clocks, but the clock of " + nodes +
		" differs; if the voters are behind, newer tokens remain valid: correct the clocks, and revoke again"
	if many {
		return nil, operation.CodeClockSkew.Errorf("%s", problem)
	}
	return []spec.Fault{{Problem: problem}}, nil
}
