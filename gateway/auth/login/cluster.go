package login

import (
	"context"
	"encoding/json"
	"errors"

	"grapevine/gateway/auth/revocation"
)

// Cluster is what sessions need of the other nodes.
type Cluster interface {
	// Renew sends a request to the node that is responsible for a session, which responds with Sessions.Renew. All nodes
	// choose the same one. The answer is nil if that is this node, or if no node responds. alone reports whether no other
	// node can have renewed the session.
	Renew(ctx context.Context, session string, request json.RawMessage) (answer json.RawMessage, alone bool)
	// Revoke stores a provider's logout for all nodes. id identifies the provider's request.
	Revoke(ctx context.Context, e *revocation.Entry, id string) error
	// ReadOnly reports whether this node may not write revocations, and must call PassLogout in place of Revoke.
	ReadOnly() bool
	// PassLogout sends a logout token to a node that responds with Sessions.LogOut.
	PassLogout(ctx context.Context, provider, token string) error
}

// SetCluster connects the sessions to the other nodes. Without it, each gateway renews sessions by itself, and refuses
// back-channel logouts.
func (s *Sessions) SetCluster(c Cluster) { s.cluster.Store(&c) }

// renewalMessage is the request and the response of a renewal on another node.
type renewalMessage struct {
	Provider string `json:"provider"`
	// Purpose is the provider's purpose, which differs while a change of the settings is on its way.
	Purpose string `json:"purpose"`
	Session []byte `json:"session"`
	Access  bool   `json:"access,omitempty"`
	Ended   bool   `json:"ended,omitempty"`
}

func (p *provider) message(o outcome, access bool) (json.RawMessage, error) {
	text, err := o.session.encode()
	if err != nil {
		return nil, err
	}
	return json.Marshal(renewalMessage{Provider: p.Name, Purpose: p.purpose, Session: text, Access: access, Ended: o.ended})
}

// renewInCluster renews a session on the node that is responsible for it. alone is as in Cluster.
func (s *Sessions) renewInCluster(ctx context.Context, p *provider, old *session, access bool) (o outcome, alone bool) {
	request, err := p.message(outcome{session: old}, access)
	if cluster := s.cluster.Load(); cluster != nil && err == nil {
		var answer json.RawMessage
		answer, alone = (*cluster).Renew(ctx, old.ID, request)
		if m := (renewalMessage{}); json.Unmarshal(answer, &m) == nil {
			if renewed := p.decode(m.Session); renewed != nil && renewed.ID == old.ID {
				return outcome{renewed, m.Ended}, alone
			}
		}
		if ctx.Err() != nil { // the other node may be using the refresh token
			return outcome{session: old}, alone
		}
	}
	return s.renewHere(ctx, p, old, access), alone
}

// Renew answers the request of another node, see Cluster.
func (s *Sessions) Renew(ctx context.Context, request json.RawMessage) (answer json.RawMessage, err error) {
	var m renewalMessage
	if err := json.Unmarshal(request, &m); err != nil {
		return nil, err
	}
	p := s.settings.Load().providers[m.Provider]
	if p == nil || p.purpose != m.Purpose || !p.isComplete() {
		return nil, errors.New("this node does not have the same settings for the provider")
	}
	old := p.decode(m.Session)
	if old == nil || old.Refresh == "" {
		return nil, errors.New("the question contains no session with a refresh token")
	}
	return p.message(s.renewHere(ctx, p, old, m.Access), false)
}
