package nodeauth

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

// Paths of gv-join/1. POST requests and responses are JSON unless noted. JoinPath and RenewPath are also served
// on gv-peer/1.
const (
	JoinPath   = "/cluster/join"   // JoinRequest to JoinResponse
	VotersPath = "/cluster/voters" // votersRequest to votersAnswer
	RenewPath  = "/cluster/renew"  // a certificate request to a certificate, both DER
)

// Maximum sizes of bodies, in bytes.
const (
	maxJoinRequest = 16 << 10
	maxJoinAnswer  = 256 << 10
)

const maxAnswerSeeds = 64

// JoinRequest is a node's request to join. It contains the token's secret.
type JoinRequest struct {
	Cluster ClusterID `json:"cluster"`
	Secret  Secret    `json:"secret"`
	Node    string    `json:"node"`
	Role    Role      `json:"role"` // requested role
	// Request is a certificate request (PKCS #10), which proves that the node has the private key.
	Request []byte    `json:"request"`
	Version string    `json:"version"` // of its program
	Address string    `json:"address"` // that it will advertise, host:port; "" to use the observed one
	Time    time.Time `json:"time"`    // by its clock
	// Level is the feature level of its program.
	Level int `json:"level,omitempty"`
	// Forwarded is set by a node that forwards the request. It is forwarded only once.
	Forwarded bool `json:"forwarded,omitempty"`
}

// JoinResponse is the response to an admitted node.
type JoinResponse struct {
	CA          []byte   `json:"ca"`          // DER
	Certificate []byte   `json:"certificate"` // DER
	GossipKeys  [][]byte `json:"gossipKeys"`
	Seeds       []string `json:"seeds"` // host:port of members
	// CAKey and VoterKey are the seeds (RFC 8032 §5.1.5) of the cluster's two private keys. Only a new voter
	// gets them, directly from a voter.
	CAKey    []byte `json:"caKey,omitempty"`
	VoterKey []byte `json:"voterKey,omitempty"`
	// Observed is the IP address that the node's connection came from.
	Observed string `json:"observed"`
}

// votersRequest contains the id of a token, without its secret.
type votersRequest struct {
	Token string `json:"token"`
}

type votersAnswer struct {
	Voters []string `json:"voters"`
}

// MarshalText returns hexadecimal digits.
func (c ClusterID) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// UnmarshalText reads hexadecimal digits.
func (c *ClusterID) UnmarshalText(text []byte) error { return readHex("cluster id", c[:], text) }

// MarshalText reveals the secret. It is only for requests.
func (s Secret) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%x", s[:]), nil }

// UnmarshalText reads hexadecimal digits.
func (s *Secret) UnmarshalText(text []byte) error { return readHex("secret", s[:], text) }

// readBody decodes a JSON body of at most maxJoinRequest bytes. It ignores unknown fields, because newer nodes
// may send them.
func readBody(w http.ResponseWriter, r *http.Request, value any) error {
	body := http.MaxBytesReader(w, r.Body, maxJoinRequest)
	if err := json.NewDecoder(body).Decode(value); err != nil {
		return refuse(ReasonRequest, "join request: %v", err)
	}
	return nil
}

func reply(w http.ResponseWriter, value any, err error) {
	status := http.StatusOK
	if err != nil {
		refusal := refusalOf(err)
		value, status = refusal, refusal.status()
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(value) // an error means that the peer is gone
}

func readHex(name string, into, text []byte) error {
	if len(text) != hex.EncodedLen(len(into)) {
		return fmt.Errorf("%s: has %d digits, want %d", name, len(text), hex.EncodedLen(len(into)))
	}
	if _, err := hex.Decode(into, text); err != nil {
		return fmt.Errorf("%s: is not hexadecimal", name)
	}
	return nil
}
