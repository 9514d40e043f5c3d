package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"grapevine/agent/cluster"
	"grapevine/agent/cluster/bootstrap"
	"grapevine/agent/cluster/bootstrap/joinstore"
	"grapevine/agent/nodeauth"
	"grapevine/internal/base/userinput"
)

// DefaultGossip is the default address for other nodes. With --dev there is no default.
const DefaultGossip = "127.0.0.1:7946"

// clusterSettings say how the node enters its cluster.
type clusterSettings struct {
	join *cluster.Join // nil: found a cluster, unless the node is in one
	role nodeauth.Role // empty: the token's role
	// noToken is why the token file can't be used, on a node that doesn't need it.
	noToken error
}

// resolveCluster evaluates the command line's cluster settings and records all errors.
func (r *resolver) resolveCluster(c Config) (s clusterSettings) {
	join, err := readJoin(c.Join, c.TokenFile)
	if c.BootstrapExpect != 0 {
		join, err = readBootstrap(c)
	}
	if errors.As(err, new(tokenFileError)) && isMember(c.dataDir()) {
		s.noToken, join = err, &cluster.Join{Seeds: c.Join}
	} else if err != nil {
		r.misuse("%w", err)
	}
	s.join = join
	if err := checkPlaces(c); err != nil {
		r.misuse("%w", err)
	}
	switch c.Voter {
	case "", VoterAuto:
	case VoterYes:
		s.role = nodeauth.Voter
	case VoterNo:
		s.role = nodeauth.Edge
	default:
		r.misuse("--voter %q: must be %s, %s or %s", c.Voter, VoterAuto, VoterYes, VoterNo)
	}
	if c.NoGateway && s.join != nil {
		s.role = nodeauth.Edge
	}
	if s.role == nodeauth.Edge && s.join == nil && err == nil {
		r.misuse("--voter no: a node that founds a cluster is a voter; use --join")
	}
	if c.LeaveOnStop && c.inMemory() && s.join == nil {
		r.misuse("--leave-on-stop: this node joins no cluster; use --join")
	}
	return s
}

// checkPlaces checks the flags that say where secrets for joining are kept: --keep-secret and --keep-edge-token.
func checkPlaces(c Config) error {
	var faults []error
	for _, setting := range [][2]string{{"--keep-secret", c.KeepSecret}, {"--keep-edge-token", c.KeepEdgeToken}} {
		if setting[1] == "" {
			continue
		}
		if err := joinstore.Location(setting[1]).Check(); err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", setting[0], err))
		} else if c.BootstrapExpect == 0 {
			faults = append(faults, fmt.Errorf("%s: only for voters with --bootstrap-expect; other nodes use --token-file", setting[0]))
		}
	}
	if c.ReadOnlyEdges && c.KeepEdgeToken == "" {
		faults = append(faults, errors.New("--read-only-edges: needs --keep-edge-token"))
	}
	if c.KeepSecret != "" && c.TokenFile != "" {
		faults = append(faults, errors.New("--keep-secret and --token-file: give only one of them"))
	}
	if c.KeepEdgeToken != "" && slices.Contains([]string{c.KeepSecret, "file:" + c.TokenFile}, c.KeepEdgeToken) {
		faults = append(faults, errors.New("--keep-edge-token: needs a place of its own, because edges must not read the voters' secret"))
	}
	return errors.Join(faults...)
}

// fetchSecret reads or generates the voters' shared secret at the location in Config.KeepSecret, and adds it to the settings. A
// node that is already a member starts even if that fails, because it doesn't need the secret.
func (a *Agent) fetchSecret(ctx context.Context) error {
	place, s := joinstore.Location(a.config.KeepSecret), &a.settings.cluster
	if place == "" {
		return nil
	}
	member, limit := isMember(a.settings.dataDir), time.Minute
	if member {
		limit = 5 * time.Second // it serves no requests meanwhile
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	secret, err := joinstore.Secret(limited, place)
	switch {
	case ctx.Err() != nil:
		return errStopped
	case err == nil:
		s.join.Secret = secret
	case member:
		s.noToken, s.join = fmt.Errorf("--keep-secret %q: %w", place, err), &cluster.Join{Seeds: a.config.Join}
	default:
		return fmt.Errorf("--keep-secret %q: %w", place, err)
	}
	return nil
}

// isMember reports whether the data directory belongs to a member of a cluster.
func isMember(dir string) bool {
	if dir == "" {
		return false
	}
	keys, err := nodeauth.StoredGossipKeys(filepath.Join(dir, "identity"))
	return err == nil && len(keys) > 0
}

// tokenFileError means that there is no token file, or that it contains no token.
type tokenFileError struct{ error }

// readBootstrap checks the settings that belong to BootstrapExpect, and reads the secret.
func readBootstrap(c Config) (*cluster.Join, error) {
	flag := fmt.Sprint("--bootstrap-expect ", c.BootstrapExpect)
	hasName := slices.ContainsFunc(c.Join, func(address string) bool { _, err := netip.ParseAddrPort(address); return err != nil })
	switch {
	case c.BootstrapExpect < 1 || c.BootstrapExpect > bootstrap.MaxNodes:
		return nil, fmt.Errorf("%s: not a number of nodes from 1 to %d", flag, bootstrap.MaxNodes)
	case len(c.Join) == 0 || c.TokenFile+c.KeepSecret == "" || slices.ContainsFunc(c.Join, func(word string) bool { return strings.HasPrefix(word, nodeauth.TokenPrefix) }):
		return nil, fmt.Errorf("%s: needs --join with the addresses of all nodes or a DNS name for them, such as nodes.example.com:7946, "+
			"and --token-file with their shared secret; openssl rand -hex 32 prints one, or --keep-secret generates it", flag)
	case len(c.Join) > bootstrap.MaxNodes || !hasName && len(c.Join) < c.BootstrapExpect-1:
		return nil, fmt.Errorf("%s: --join has %d addresses, but must list all of these nodes, and at most %d", flag, len(c.Join), bootstrap.MaxNodes)
	case c.Voter == VoterNo || c.NoGateway:
		return nil, fmt.Errorf("%s: the nodes that found a cluster are voters; an edge joins with the token of agent token join --role edge", flag)
	case c.Adopt:
		return nil, fmt.Errorf("%s: only new nodes found a cluster; instead of --adopt, use an empty --data-dir", flag)
	case c.inMemory():
		return nil, fmt.Errorf("%s: needs a data directory; remove --dev", flag)
	case c.KeepSecret != "":
		return &cluster.Join{Seeds: c.Join, Expect: c.BootstrapExpect}, nil // fetchSecret adds the secret
	}
	text, err := userinput.ReadFile(c.TokenFile, userinput.Credential)
	secret := userinput.SecretText(text)
	if err = cmp.Or(userinput.WithoutPath(err), bootstrap.CheckSecret(secret)); err != nil {
		return nil, tokenFileError{fmt.Errorf("--token-file %q: %w", nodeauth.WithoutSecret(c.TokenFile), err)}
	}
	return &cluster.Join{Seeds: c.Join, Expect: c.BootstrapExpect, Secret: secret}, nil
}

// readJoin parses a token, or addresses together with a file that contains the token.
func readJoin(join []string, file string) (*cluster.Join, error) {
	switch {
	case len(join) == 0 && file == "":
		return nil, nil
	case len(join) == 0:
		return tokenOf(file, nil)
	case strings.HasPrefix(join[0], nodeauth.TokenPrefix):
		if len(join) > 1 || file != "" {
			return nil, errors.New("--join: give either one token, or addresses with --token-file")
		}
		token, err := nodeauth.ParseToken(join[0])
		if err != nil {
			return nil, fmt.Errorf("--join: %w", err)
		}
		return &cluster.Join{Token: token}, nil
	case file == "":
		return nil, tokenFileError{fmt.Errorf("--join %q: addresses need --token-file; or give the token that agent token join printed", nodeauth.WithoutSecret(strings.Join(join, ",")))}
	}
	return tokenOf(file, join)
}

// tokenOf reads a join token from a file. seeds are the addresses from --join, if any.
func tokenOf(file string, seeds []string) (*cluster.Join, error) {
	text, err := userinput.ReadFile(file, userinput.Credential)
	if err != nil {
		return nil, tokenFileError{fmt.Errorf("--token-file %q: %w", nodeauth.WithoutSecret(file), userinput.WithoutPath(err))}
	}
	token, err := nodeauth.ParseToken(userinput.SecretText(text))
	if err != nil && bootstrap.CheckSecret(userinput.SecretText(text)) == nil {
		err = fmt.Errorf("%w; if the file has the shared secret of new nodes, add --bootstrap-expect", err)
	}
	if err != nil {
		return nil, tokenFileError{fmt.Errorf("--token-file %q: %w", file, err)}
	}
	return &cluster.Join{Token: token, Seeds: seeds}, nil
}
