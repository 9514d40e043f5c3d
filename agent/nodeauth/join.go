package nodeauth

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/xslices"
)

// Waits between the rounds of a join, and the time limit for one seed.
const (
	leastJoinWait = 500 * time.Millisecond
	mostJoinWait  = 15 * time.Second
	seedTimeout   = joinTimeout + 10*time.Second
	// maxUnknown is the number of rounds after which Join gives up if the seeds don't know the token. It doesn't give up at once,
	// because a new token may not have reached them yet.
	maxUnknown = 6
)

// Joining configures Join. Token and Dial are required.
type Joining struct {
	Token Token
	// Seeds are the addresses of members to ask for admission. If it is empty, the addresses in the token are used.
	Seeds []string
	// Role is the requested role. "" means the token's role. So does Edge, if the token is for read-only edges.
	Role    Role
	Version string
	Level   int    // the program's feature level
	Address string // the address that the node will advertise; "" for the address that the seed observes
	// Adopt allows the node to leave its current cluster. Its identity there is lost.
	Adopt bool
	Dial  func(ctx context.Context, address string) (net.Conn, error)
	// Failed is called with the error of each round that is repeated. It may be nil.
	Failed func(error)
}

// Join makes this node a member of a cluster. The identity is on disk when it returns. It tries the seeds in
// turn until one admits the node, ctx is done, or a refusal is final (a *Refusal). seeds are the addresses of members.
func Join(ctx context.Context, o Options, j Joining) (_ *Identity, seeds []string, _ error) {
	key, err := j.prepare(o)
	if err != nil {
		return nil, nil, err
	}
	waits := sleep.Backoff{Least: leastJoinWait, Most: mostJoinWait}
	for unknown := 0; ; {
		answer, err := j.round(ctx, o, key)
		if err == nil {
			return j.accept(o, key, answer)
		}
		refusal := new(Refusal)
		refused := errors.As(err, &refusal)
		if refused && refusal.Reason == ReasonUnknown {
			unknown++
		}
		if refused && refusal.Final() || unknown == maxUnknown {
			return nil, nil, fmt.Errorf("joining cluster %s: %w", j.Token.Cluster, err)
		}
		if j.Failed != nil {
			j.Failed(err)
		}
		if waits.Wait(ctx) != nil {
			return nil, nil, fmt.Errorf("joining cluster %s: %w", j.Token.Cluster, err)
		}
	}
}

// prepare checks everything that needs no connection, and returns the node's key.
func (j *Joining) prepare(o Options) (ed25519.PrivateKey, error) {
	j.Role = cmp.Or(j.Role, j.Token.Role)
	if j.Role == Edge && j.Token.Role.ReadOnly() {
		j.Role = j.Token.Role
	}
	if len(j.Seeds) == 0 {
		j.Seeds = j.Token.Seeds
	}
	for _, seed := range j.Seeds {
		if err := checkSeed(seed); err != nil {
			return nil, err
		}
		if o.Insecure {
			if err := checkLoopback(seed); err != nil {
				return nil, err
			}
		}
	}
	if j.Role == Voter && j.Token.Role != Voter {
		return nil, refuse(ReasonRole, "%s is for edges, but this node is to be a voter; join as an edge, or with a token for voters", j.Token)
	}
	h, err := o.load()
	if err == nil && h.cluster != nil && h.cluster.id != j.Token.Cluster && !j.Adopt {
		return nil, refuse(ReasonCluster, "this node is a member of cluster %s, but the join token is for cluster %s; to leave the first and join the second, use --adopt",
			h.cluster.id, j.Token.Cluster)
	}
	return o.keyOf(h, err)
}

// round tries each seed once. It returns the first final refusal, or else the errors of all seeds.
func (j *Joining) round(ctx context.Context, o Options, key ed25519.PrivateKey) (*JoinResponse, error) {
	var errs []error
	for _, seed := range j.Seeds {
		answer, err := j.ask(ctx, o, key, seed, true)
		if err == nil {
			return answer, nil
		}
		err = fmt.Errorf("%s: %w", seed, err)
		if refusal := new(Refusal); errors.As(err, &refusal) && refusal.Final() {
			return nil, err
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

// ask sends the join request to the node at address. Some nodes must not see the token: a read-only edge, and any edge if the token
// is for voters. ask only requests the addresses of voters from such a node, and then asks these voters if redirect is set.
func (j *Joining) ask(ctx context.Context, o Options, key ed25519.PrivateKey, address string, redirect bool) (*JoinResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	conn, peer, err := j.connect(ctx, o, address)
	if err != nil {
		return nil, err
	}
	if !peer.Role.ReadOnly() && peer.Role.includes(j.Token.Role) {
		return j.request(ctx, o, key, conn)
	}
	var voters votersAnswer
	if err := askJSON(ctx, conn, VotersPath, votersRequest{j.Token.ID()}, &voters); err != nil {
		return nil, err
	}
	if !redirect || len(voters.Voters) == 0 {
		return nil, refuse(ReasonVoter, "node %s is an edge, but only voters may see the token", peer.Node)
	}
	return j.askVoters(ctx, o, key, voters.Voters)
}

func (j *Joining) askVoters(ctx context.Context, o Options, key ed25519.PrivateKey, addresses []string) (*JoinResponse, error) {
	var errs []error
	for _, address := range xslices.First(addresses, maxTokenSeeds) {
		if err := checkSeed(address); err != nil {
			return nil, err
		}
		answer, err := j.ask(ctx, o, key, address, false)
		if err == nil {
			return answer, nil
		}
		errs = append(errs, fmt.Errorf("voter %s: %w", address, err))
	}
	return nil, errors.Join(errs...)
}

func (j *Joining) request(ctx context.Context, o Options, key ed25519.PrivateKey, conn net.Conn) (*JoinResponse, error) {
	request, err := newRequest(o.Node, key)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return AskToJoin(ctx, conn, &JoinRequest{
		Cluster: j.Token.Cluster, Secret: j.Token.Secret, Node: o.Node, Role: j.Role,
		Request: request, Version: j.Version, Level: j.Level, Address: j.Address, Time: o.Clock.Now(),
	})
}

// connect opens a connection to the node at address. Unless Options.Insecure is set, it fails if that node doesn't belong to the
// token's cluster.
func (j *Joining) connect(ctx context.Context, o Options, address string) (net.Conn, Peer, error) {
	conn, err := j.Dial(ctx, address)
	if err != nil {
		return nil, Peer{}, err
	}
	if o.Insecure {
		peer, err := plainHello(ctx, conn, ProtocolJoin, Peer{})
		if err != nil {
			return nil, Peer{}, errors.Join(err, conn.Close())
		}
		return conn, peer, nil
	}
	var peer Peer
	secured := tls.Client(conn, &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{ProtocolJoin},
		// The CA is unknown until the peer sends it. VerifyConnection does the whole verification.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) (err error) {
			peer, err = j.verify(state, o.Clock.Now())
			return err
		},
	})
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close() // not through TLS, which might wait for the peer
		return nil, Peer{}, err
	}
	return secured, peer, nil
}

// verify checks that the peer's certificate was issued by the CA in the token.
func (j *Joining) verify(state tls.ConnectionState, now time.Time) (Peer, error) {
	i := slices.IndexFunc(state.PeerCertificates, func(c *x509.Certificate) bool { return sha256.Sum256(c.Raw) == j.Token.CA })
	if i < 0 {
		return Peer{}, fmt.Errorf("the node's certificate is not signed by CA %s of the join token: the node belongs to another cluster, or the connection is intercepted", j.Token.CA)
	}
	cluster, err := ParseCluster(state.PeerCertificates[i].Raw)
	if err != nil {
		return Peer{}, err
	}
	leaf := state.PeerCertificates[0]
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: cluster.roots, DNSName: cluster.name(), CurrentTime: now}); err != nil {
		return Peer{}, clockHint(leaf, now, err)
	}
	return cluster.peer(leaf)
}

// clockHint replaces the error about a certificate that has expired or is not valid yet with an error that points to this node's
// clock. It returns other errors unchanged.
func clockHint(leaf *x509.Certificate, now time.Time, err error) error {
	var invalid x509.CertificateInvalidError
	if errors.As(err, &invalid) && invalid.Reason == x509.Expired {
		return fmt.Errorf("the node's certificate is valid from %s to %s, but this node's clock shows %s; is the clock correct?",
			leaf.NotBefore.Format(time.RFC3339), leaf.NotAfter.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	return err
}

// accept verifies a response and saves the resulting identity.
func (j *Joining) accept(o Options, key ed25519.PrivateKey, answer *JoinResponse) (_ *Identity, seeds []string, _ error) {
	identity, err := j.take(o, key, answer)
	if err != nil {
		return nil, nil, fmt.Errorf("joining cluster %s: answer: %w", j.Token.Cluster, err)
	}
	seeds = xslices.Without(answer.Seeds, func(s string) bool { return checkSeed(s) != nil })
	return identity, xslices.First(seeds, maxAnswerSeeds), nil
}

// take checks that the response has the CA which the token names, and saves the certificate and the keys as this node's identity.
func (j *Joining) take(o Options, key ed25519.PrivateKey, answer *JoinResponse) (*Identity, error) {
	if sha256.Sum256(answer.CA) != j.Token.CA {
		return nil, fmt.Errorf("its CA is not %s of the join token", j.Token.CA)
	}
	cluster, err := ParseCluster(answer.CA)
	if err != nil {
		return nil, err
	}
	a := admission{cluster: cluster, certificate: answer.Certificate, gossip: answer.GossipKeys}
	if a.caKey, err = keyFromSeed("CA key", answer.CAKey); err != nil {
		return nil, err
	}
	if a.voterKey, err = keyFromSeed("voter key", answer.VoterKey); err != nil {
		return nil, err
	}
	return o.take(key, Peer{Node: o.Node, Role: j.Role, Key: PublicKey(publicOf(key))}, a)
}

// keyFromSeed returns a key that only voters receive, or nil for an empty seed.
func keyFromSeed(name string, seed []byte) (ed25519.PrivateKey, error) {
	switch len(seed) {
	case 0:
		return nil, nil
	case ed25519.SeedSize:
		return ed25519.NewKeyFromSeed(seed), nil
	}
	return nil, fmt.Errorf("%s: has %d bytes, want %d", name, len(seed), ed25519.SeedSize)
}
