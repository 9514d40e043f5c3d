package nodeauth_test

import (
	"bytes"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

func TestOpenReturnsSavedIdentity(t *testing.T) {
	o := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
	if _, err := nodeauth.Open(o); !errors.Is(err, nodeauth.ErrNoMember) {
		t.Fatalf("before: %v", err)
	}
	id := foundAt(t, o)
	info, err := os.Stat(o.Path)
	if err != nil || info.Mode() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	again, err := nodeauth.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if again.Self() != id.Self() || again.Cluster().Fingerprint() != id.Cluster().Fingerprint() || !again.Expires().Equal(id.Expires()) {
		t.Errorf("opened %v, want %v", again.Self(), id.Self())
	}
	if err := id.Verify(signed(again.Authority(), 1)); err != nil {
		t.Error(err)
	}
	if o := shake(t, again, protocols, as(id, nodeauth.ProtocolRaft)); o.server != nil || o.client != nil {
		t.Error(o.server, o.client)
	}
	_, err = nodeauth.Bootstrap(o)
	testutil.ErrorContains(t, err, "is already a member of cluster "+id.Cluster().ID().String())
	o.Node = nodeID(2)
	_, err = nodeauth.Open(o)
	testutil.ErrorContains(t, err, nodeID(1), nodeID(2), "copied data directory")
	if names, _ := filepath.Glob(filepath.Join(filepath.Dir(o.Path), "*")); len(names) != 1 {
		t.Errorf("files %q", names)
	}
}

func TestFileReadableByOthersIsRefused(t *testing.T) {
	o := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
	foundAt(t, o)
	for _, mode := range []os.FileMode{0o604, 0o640, 0o620, 0o602, 0o644, 0o666, 0o611, 0o660} {
		if err := os.Chmod(o.Path, mode); err != nil {
			t.Fatal(err)
		}
		_, err := nodeauth.Open(o)
		testutil.ErrorContains(t, err, o.Path, fmt.Sprintf("mode %04o", mode), "chmod 600")
		if mode == 0o660 {
			testutil.ErrorContains(t, err, "fsGroupChangePolicy: OnRootMismatch", "init container")
		}
	}
	if err := os.Chmod(o.Path, 0o400); err != nil {
		t.Fatal(err)
	}
	if _, err := nodeauth.Open(o); err != nil {
		t.Error(err)
	}
}

func TestLeftoverTemporaryFileIsIgnored(t *testing.T) {
	o := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
	if err := os.WriteFile(o.Path+".new", []byte("half"), 0o644); err != nil {
		t.Fatal(err)
	}
	foundAt(t, o)
	info, err := os.Stat(o.Path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	if _, err := nodeauth.Open(o); err != nil {
		t.Error(err)
	}
}

func TestUnwritableDirectoryIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "missing", "identity.pem")
	_, err := nodeauth.Bootstrap(nodeauth.Options{Path: path, Node: nodeID(1)})
	testutil.ErrorContains(t, err, path)
	_, err = nodeauth.Bootstrap(nodeauth.Options{Path: t.TempDir(), Node: nodeID(1)})
	testutil.ErrorContains(t, err, "not a regular file")
	_, err = nodeauth.Bootstrap(nodeauth.Options{Node: "n1"})
	testutil.ErrorContains(t, err, `node id "n1"`)
}

// Removes each block of the file in turn, and replaces it with that of another cluster.
func TestFileWithMissingOrForeignBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
		foundAt(t, o)
		blocks := blocksOf(t, o.Path)
		other := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
		foundAt(t, other)
		strange := blocksOf(t, other.Path)
		if len(blocks) != 6 { // three keys, two certificates and a gossip key
			t.Fatalf("%d blocks", len(blocks))
		}
		refused := func(what string, blocks []*pem.Block) {
			t.Helper()
			writeBlocks(t, o.Path, blocks)
			id, err := nodeauth.Open(o)
			if err == nil {
				t.Errorf("%s: opened %v", what, id.Self())
				return
			}
			testutil.ErrorContains(t, err, o.Path, "restore it from a backup")
			for _, block := range blocks {
				if len(block.Bytes) > 0 && strings.Contains(err.Error(), string(block.Bytes)) {
					t.Errorf("error %q contains a key", err)
				}
			}
		}
		for i, block := range blocks {
			name := fmt.Sprintf("%s %d", block.Type, i)
			refused("without "+name, append(append([]*pem.Block{}, blocks[:i]...), blocks[i+1:]...))
			if block.Type != "GRAPEVINE GOSSIP KEY" { // any gossip key is valid
				refused("with a strange "+name, append(append(append([]*pem.Block{}, blocks[:i]...), strange[i]), blocks[i+1:]...))
				refused("with one more "+name, append(append([]*pem.Block{}, blocks...), strange[i]))
			}
			half := *block
			half.Bytes = half.Bytes[:len(half.Bytes)/2]
			refused("with half of "+name, append(append(append([]*pem.Block{}, blocks[:i]...), &half), blocks[i+1:]...))
		}
		refused("with a strange kind", append(append([]*pem.Block{}, blocks...), &pem.Block{Type: "EC PRIVATE KEY"}))
		writeBlocks(t, o.Path, blocks)
		if _, err := nodeauth.Open(o); err != nil {
			t.Error("as it was:", err)
		}
	})
}

func TestEdgeFileHasNoClusterKeys(t *testing.T) {
	o := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
	voter := foundAt(t, o)
	data, err := voter.Provision(nodeID(2), nodeauth.Edge)
	if err != nil {
		t.Fatal(err)
	}
	edge := nodeauth.Options{Path: identityFile(t), Node: nodeID(2)}
	for _, block := range blocksOf(t, o.Path) {
		if block.Type != "PRIVATE KEY" {
			continue
		}
		if err := os.WriteFile(edge.Path, append(bytes.Clone(data), pem.EncodeToMemory(block)...), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := nodeauth.Open(edge)
		testutil.ErrorContains(t, err, edge.Path, "key")
	}
}

// An edge has no private key to check the CA with, but its self-signature shows the change.
func TestModifiedCAIsRefused(t *testing.T) {
	voter := found(t, 1)
	data, err := voter.Provision(nodeID(2), nodeauth.Edge)
	if err != nil {
		t.Fatal(err)
	}
	o := nodeauth.Options{Path: identityFile(t), Node: nodeID(2)}
	if err := os.WriteFile(o.Path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := hex.DecodeString(voterKeyOf(t, voter))
	if err != nil {
		t.Fatal(err)
	}
	blocks := blocksOf(t, o.Path)
	for _, block := range blocks {
		if i := bytes.Index(block.Bytes, key); i >= 0 {
			block.Bytes[i+5]++
		}
	}
	writeBlocks(t, o.Path, blocks)
	_, err = nodeauth.Open(o)
	testutil.ErrorContains(t, err, o.Path, "is not self-signed")
}

func voterKeyOf(t *testing.T, id *nodeauth.Identity) string {
	t.Helper()
	ca, err := nodeauth.Inspect(id.Cluster().Certificate())
	if err != nil {
		t.Fatal(err)
	}
	return ca.VoterKey
}

func TestTruncatedFileIsRefused(t *testing.T) {
	o := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
	foundAt(t, o)
	data, err := os.ReadFile(o.Path)
	if err != nil {
		t.Fatal(err)
	}
	for n := 1; n < len(data)-1; n += 7 {
		if err := os.WriteFile(o.Path, data[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := nodeauth.Open(o); err == nil || errors.Is(err, nodeauth.ErrNoMember) {
			t.Errorf("the first %d of %d bytes: %v", n, len(data), err)
		}
	}
	if err := os.WriteFile(o.Path, bytes.Repeat([]byte("a"), 65<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = nodeauth.Open(o)
	testutil.ErrorContains(t, err, "66560 bytes")
}

func TestGossipKeysAreSaved(t *testing.T) {
	o := nodeauth.Options{Path: identityFile(t), Node: nodeID(1)}
	id := foundAt(t, o)
	first := id.GossipKeys()
	if len(first) != 1 || len(first[0]) != 32 {
		t.Fatalf("keys %x", first)
	}
	next := [][]byte{bytes.Repeat([]byte{7}, 32), first[0]}
	if err := id.SetGossipKeys(next); err != nil {
		t.Fatal(err)
	}
	next[0][0] = 9 // SetGossipKeys has made a copy, so this must have no effect
	id.GossipKeys()[1][0]++
	want := fmt.Sprint([][]byte{bytes.Repeat([]byte{7}, 32), first[0]})
	if got := fmt.Sprint(id.GossipKeys()); got != want {
		t.Errorf("keys %s, want %s", got, want)
	}
	again, err := nodeauth.Open(o)
	if err != nil || fmt.Sprint(again.GossipKeys()) != want {
		t.Errorf("opened %v, %v", again, err)
	}
	for _, bad := range [][][]byte{nil, {make([]byte, 31)}, {next[0], next[0]}, make([][]byte, 17)} {
		testutil.ErrorContains(t, id.SetGossipKeys(bad), "gossip key")
	}
	if got := fmt.Sprint(id.GossipKeys()); got != want {
		t.Errorf("after reopening: keys %s, want %s", got, want)
	}
}

func blocksOf(t *testing.T, path string) (blocks []*pem.Block) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for {
		block, rest := pem.Decode(data)
		if block == nil {
			return blocks
		}
		blocks, data = append(blocks, block), rest
	}
}

func writeBlocks(t *testing.T, path string, blocks []*pem.Block) {
	t.Helper()
	var buf bytes.Buffer
	for _, block := range blocks {
		if err := pem.Encode(&buf, block); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(path, buf.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
}
