package nodeauth

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"grapevine/internal/base/panics"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

const (
	// maxJoins is the maximum number of concurrent joins; other nodes are told to retry.
	maxJoins = 64
	// joinTimeout is the time limit of a join, including the voters' agreement.
	joinTimeout = 20 * time.Second
	// maxSkew is the maximum difference between the clocks of a new node and a voter. New certificates are backdated by twice as
	// much, so they are already valid on a node whose clock is behind.
	maxSkew = backdate / 2
)

// JoinServerOptions configure a JoinServer. Self and Token are required.
type JoinServerOptions struct {
	Self *Identity
	// Token returns the record of a token from this node's store.
	Token func(id string) (TokenRecord, bool)
	// Use records, with the voters' agreement, that a node has used a token. It must apply TokenRecord.UseBy to the newest record,
	// and store the result in a transaction that fails if the record was changed or deleted meanwhile. After such a conflict it
	// must try again. Use is called only for tokens whose NeedsQuorum is true.
	Use func(ctx context.Context, id, node string, key PublicKey) error
	// Holder returns the key of a known node, so that no other node can take over its id; nil: no node is known.
	Holder func(node string) (PublicKey, bool)
	// Check may refuse a request that has a valid token, before the token's use is counted; nil: none is refused.
	Check func(*JoinRequest) *Refusal
	// Seeds returns addresses of members, and Voters returns addresses of voters; each may be nil.
	Seeds, Voters func() []string
	// Forward sends a request to a voter if this node is an edge, using Dial with gv-join/1 and AskToJoin. If it is nil, an edge
	// refuses the request.
	Forward func(context.Context, *JoinRequest) (*JoinResponse, error)
	Logger  *slog.Logger // nil: none
}

// JoinServer admits new nodes to the cluster, and renews the certificates of members. A new node calls Join, which sends its join
// token and a certificate request to the JoinServer of a member. A voter checks the token and issues the certificate. An edge can't
// issue certificates, so it forwards the request to a voter.
type JoinServer struct {
	JoinServerOptions
	slots chan struct{}  // semaphore for concurrent joins
	told  sleep.Warnings // limits how often refusals are logged
}

// NewJoinServer returns a JoinServer.
func NewJoinServer(o JoinServerOptions) *JoinServer {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	return &JoinServer{JoinServerOptions: o, slots: make(chan struct{}, maxJoins)}
}

// Handler serves the join and renewal requests, on gv-join/1 for new nodes and on gv-peer/1 for members.
func (s *JoinServer) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+JoinPath, s.join)
	mux.HandleFunc("POST "+VotersPath, s.voters)
	mux.HandleFunc("POST "+RenewPath, s.renew)
	return mux
}

// Server returns an HTTP server with the JoinServer's Handler.
func (s *JoinServer) Server() *http.Server { return NewHTTPServer(s.Handler()) }

// NewHTTPServer returns an HTTP server for gv-join/1. Anyone may connect to it, so its limits are low.
func NewHTTPServer(handler http.Handler) *http.Server {
	return &http.Server{
		Handler:           panics.Watch(handler),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       10 * time.Second,
		WriteTimeout:      joinTimeout + 10*time.Second,
		IdleTimeout:       5 * time.Second,
		MaxHeaderBytes:    8 << 10,
		ConnContext:       ConnContext,
		ErrorLog:          slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug), // strangers must not fill the log
	}
}

func (s *JoinServer) join(w http.ResponseWriter, r *http.Request) {
	request := new(JoinRequest)
	err := readBody(w, r, request)
	var answer *JoinResponse
	if err == nil {
		answer, err = s.decide(r.Context(), request)
	}
	if err == nil {
		answer.Observed = remoteHost(r)
		s.Logger.Info("node admitted", "admitted", request.Node, "role", request.Role, "token", request.Secret.id(),
			"address", request.Address, "observed", answer.Observed, "version", shortened(request.Version))
	} else if others, may := s.told.Allow(); may {
		s.Logger.Warn("join refused", "others", others, "asking", shortened(request.Node), "reason", refusalOf(err).Reason, "from", r.RemoteAddr, "err", err)
	}
	reply(w, answer, err)
}

// decide checks a join request, and returns either the response that admits the node or the reason for its refusal. The use of the
// token is counted last, so that a request which fails another check doesn't use the token up.
func (s *JoinServer) decide(ctx context.Context, request *JoinRequest) (*JoinResponse, error) {
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	default:
		return nil, refuse(ReasonBusy, "%d nodes are joining through this one; try again", maxJoins)
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	if err := s.checkRequest(request); err != nil {
		return nil, err
	}
	authority := s.Self.Authority()
	if authority == nil {
		return s.forward(ctx, request)
	}
	record, err := s.checkToken(request)
	if err != nil {
		return nil, err
	}
	key, err := s.checkKey(request)
	if err != nil {
		return nil, err
	}
	if s.Check != nil {
		if refusal := s.Check(request); refusal != nil {
			return nil, refusal
		}
	}
	if err := s.use(ctx, record, request.Node, key); err != nil {
		return nil, err
	}
	return s.admit(authority, request, key)
}

// checkRequest makes the checks that don't need the token: the request is well-formed, it is for this cluster, and the node has not
// been revoked.
func (s *JoinServer) checkRequest(request *JoinRequest) error {
	if err := CheckNodeID(request.Node); err != nil {
		return refuse(ReasonRequest, "%v", err)
	}
	if _, err := ParseRole(string(request.Role)); err != nil {
		return refuse(ReasonRequest, "%v", err)
	}
	if len(request.Version) > 100 || request.Address != "" && checkSeed(request.Address) != nil {
		return refuse(ReasonRequest, "version %q, address %q: want at most 100 bytes, and host:port or nothing", shortened(request.Version), shortened(request.Address))
	}
	if id := s.Self.Cluster().ID(); request.Cluster != id {
		return refuse(ReasonCluster, "the join token is for cluster %s, but this node belongs to cluster %s", request.Cluster, id)
	}
	if s.Self.denied(request.Node) {
		return refuse(ReasonRevoked, "node %s was revoked; it can return only with a new id, that is, with a new data directory", request.Node)
	}
	return nil
}

// checkToken returns the record of the request's token, if the token is known, allows the requested role, and has not expired. It
// also refuses a node whose clock differs by more than maxSkew.
func (s *JoinServer) checkToken(request *JoinRequest) (TokenRecord, error) {
	id := request.Secret.id()
	record, known := s.Token(id)
	if !known || !record.matches(request.Secret) {
		return TokenRecord{}, refuse(ReasonUnknown, "join token %s: is unknown; it was revoked, or is so new that this node has not received it yet", id)
	}
	if request.Role == Voter && record.Role != Voter {
		return TokenRecord{}, refuse(ReasonRole, "join token %s: is for edges, but node %s wants to be a voter; join as an edge, or with a token for voters", id, request.Node)
	}
	if !record.Role.includes(request.Role) {
		return TokenRecord{}, refuse(ReasonRole, "join token %s: is for the role %s, but node %s wants the role %s", id, record.Role, request.Node, request.Role)
	}
	now := s.Self.time()
	if record.State(now) == TokenExpired {
		return TokenRecord{}, refuse(ReasonExpired, "join token %s: expired at %s; agent token join prints a new one", id, record.Expires.Format(time.RFC3339))
	}
	if skew := request.Time.Sub(now); skew.Abs() > maxSkew {
		return TokenRecord{}, refuse(ReasonClock, "the clock of node %s shows %s, but the clock of this voter shows %s; correct them (they may differ by at most %s)",
			request.Node, request.Time.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339), maxSkew)
	}
	return record, nil
}

// checkKey returns the public key in the certificate request. It refuses the request if the node's id already belongs to a member
// with a different key.
func (s *JoinServer) checkKey(request *JoinRequest) (PublicKey, error) {
	public, err := requestKey(request.Request)
	if err != nil {
		return PublicKey{}, refuse(ReasonRequest, "%v", err)
	}
	key := PublicKey(public)
	holder, known := PublicKey{}, false
	if self := s.Self.Self(); self.Node == request.Node {
		holder, known = self.Key, true
	} else if s.Holder != nil {
		holder, known = s.Holder(request.Node)
	}
	if known && holder != key {
		return PublicKey{}, refuse(ReasonTaken, "node id %s: belongs to a member with a different key; a node that lost its key needs a new id, that is, a new data directory", request.Node)
	}
	return key, nil
}

// use counts a use of the token, if the token is of a kind whose uses the voters must agree on.
func (s *JoinServer) use(ctx context.Context, record TokenRecord, node string, key PublicKey) error {
	if !record.NeedsQuorum() {
		return nil
	}
	if _, _, err := record.UseBy(node, key, s.Self.time()); err != nil {
		return err
	}
	if s.Use == nil {
		return refuse(ReasonNoQuorum, "join token %s: the voters have to agree on its use, but can't be reached", record.ID)
	}
	err := s.Use(ctx, record.ID, node, key)
	if err == nil || errors.As(err, new(*Refusal)) {
		return err
	}
	return refuse(ReasonNoQuorum, "join token %s: the voters did not agree on its use: %v; unlimited tokens for edges need no agreement", record.ID, err)
}

// admit issues the node's certificate, and returns it with all that a member needs: the CA, the gossip keys and addresses of
// members. Only a voter also receives the private keys of the authority.
func (s *JoinServer) admit(authority *Authority, request *JoinRequest, key PublicKey) (*JoinResponse, error) {
	certificate, err := authority.issue(request.Node, request.Role, ed25519.PublicKey(key[:]), s.Self.time())
	if err != nil {
		return nil, err
	}
	answer := &JoinResponse{
		CA: authority.cluster.ca.Raw, Certificate: certificate,
		GossipKeys: s.Self.GossipKeys(), Seeds: bounded(s.Seeds),
	}
	if request.Role == Voter {
		answer.CAKey, answer.VoterKey = authority.caKey.Seed(), authority.voterKey.Seed()
	}
	return answer, nil
}

// forward passes a request from this edge to a voter, which decides. It refuses a request to become a voter, because an edge must
// see neither a token for voters nor the private keys in the response.
func (s *JoinServer) forward(ctx context.Context, request *JoinRequest) (*JoinResponse, error) {
	if request.Role == Voter {
		return nil, refuse(ReasonVoter, "node %s is an edge: to become a voter, join through a voter", s.Self.Node())
	}
	if s.Forward == nil || request.Forwarded {
		return nil, refuse(ReasonVoter, "node %s is an edge, and knows no voter", s.Self.Node())
	}
	passed := *request
	passed.Forwarded = true
	answer, err := s.Forward(ctx, &passed)
	if err == nil || errors.As(err, new(*Refusal)) {
		return answer, err
	}
	return nil, refuse(ReasonVoter, "node %s is an edge, and could not reach a voter: %v", s.Self.Node(), err)
}

// voters responds with the addresses of voters. A new node asks for them when this node must not see its token. It sends only the
// token's id, and then joins through one of the voters.
func (s *JoinServer) voters(w http.ResponseWriter, r *http.Request) {
	var request votersRequest
	if err := readBody(w, r, &request); err != nil {
		reply(w, nil, err)
		return
	}
	record, known := s.Token(request.Token)
	if !known || record.Role != Voter && !s.Self.Role().ReadOnly() || record.State(s.Self.time()) == TokenExpired {
		reply(w, nil, refuse(ReasonUnknown, "join token %s: is not a valid token for voters on this node", shortened(request.Token)))
		return
	}
	reply(w, votersAnswer{bounded(s.Voters)}, nil)
}

// refusalOf returns the *Refusal in err. Strangers learn no details of other errors.
func refusalOf(err error) *Refusal {
	var refusal *Refusal
	if errors.As(err, &refusal) {
		return refusal
	}
	return refuse(ReasonFault, "internal error on the voter; see its log")
}

// bounded returns the first maxAnswerSeeds valid addresses of a list. addresses may be nil.
func bounded(addresses func() []string) []string {
	if addresses == nil {
		return []string{}
	}
	list := xslices.Without(addresses(), func(a string) bool { return checkSeed(a) != nil })
	return xslices.First(list, maxAnswerSeeds)
}

func remoteHost(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(host, "::ffff:")
}
