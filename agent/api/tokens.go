package api

import (
	"context"
	"time"
)

// TokenRequest is the body of POST /v1/tokens.
type TokenRequest struct {
	Role string `json:"role,omitempty" doc:"what joining nodes may become: voter (the default), which may later vote, or edge, which never does"`
	TTL  string `json:"ttl,omitempty" doc:"how long nodes can join with the token, such as 30m or 24h (the default)"`
	Uses int    `json:"uses,omitempty" doc:"how many nodes can join with it; 0: any number"`

	ReadOnly      bool `json:"readOnly,omitempty" doc:"with the role edge: other nodes let the joining nodes change nothing; needs feature level 3 on all nodes"`
	AllowAnnounce bool `json:"allowAnnounce,omitempty" doc:"with readOnly: the joining nodes may announce instances, also with tunnels"`
}

// NewToken is the response to it.
type NewToken struct {
	Secret string `json:"token" doc:"the secret to give to a new node; it is not stored anywhere"`
	Token
}

// TokenList is the response to GET /v1/tokens.
type TokenList struct {
	Tokens []Token `json:"tokens" doc:"the tokens that were not revoked, newest first"`
}

// Revoked is the response to DELETE /v1/tokens/{id}.
type Revoked struct {
	ID string `json:"id" doc:"the revoked token; nodes that joined with it stay"`
}

func (a *API) createToken(c *call) error {
	var doc TokenRequest
	if err := c.optional(&doc); err != nil {
		return err
	}
	wish, err := doc.wish()
	if err != nil {
		return err
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		secret, token, err := a.Cluster.CreateToken(ctx, wish)
		return NewToken{Secret: secret, Token: token}, err
	})
}

func (t TokenRequest) wish() (TokenWish, error) {
	wish := TokenWish{Role: t.Role, Uses: t.Uses, ReadOnly: t.ReadOnly, AllowAnnounce: t.AllowAnnounce}
	switch t.Role {
	case "":
		wish.Role = "voter"
	case "voter", "edge":
	default:
		return wish, codeBadRequest.errorf("role %q: must be voter or edge", t.Role)
	}
	if t.ReadOnly && wish.Role != "edge" {
		return wish, codeBadRequest.errorf("readOnly: only an edge can be read-only; set the role to edge")
	}
	if t.AllowAnnounce && !t.ReadOnly {
		return wish, codeBadRequest.errorf("allowAnnounce: only for read-only edges, because other nodes may always announce")
	}
	if t.Uses < 0 {
		return wish, codeBadRequest.errorf("uses %d: is below zero", t.Uses)
	}
	if t.TTL != "" {
		var err error
		if wish.TTL, err = time.ParseDuration(t.TTL); err != nil || wish.TTL < time.Second {
			return wish, codeBadRequest.errorf("ttl %q: not a duration of at least 1s, like 24h", t.TTL)
		}
	}
	return wish, nil
}

func (a *API) tokens(c *call) error {
	return a.ask(c, func(ctx context.Context) (any, error) {
		tokens, err := a.Cluster.Tokens(ctx)
		return TokenList{Tokens: append([]Token{}, tokens...)}, err
	})
}

func (a *API) revokeToken(c *call) error {
	return a.ask(c, func(ctx context.Context) (any, error) { return Revoked{ID: c.rest}, a.Cluster.RevokeToken(ctx, c.rest) })
}
