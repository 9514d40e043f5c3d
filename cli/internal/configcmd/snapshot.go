package configcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/agent/restore"
	"grapevine/agent/secrets"
	"grapevine/agent/service/usageservice"
	"grapevine/agent/snapshot"
	"grapevine/cli/internal/command"
	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

var Snapshot = command.Command{Name: "snapshot", Usage: "back up and restore the keys of a cluster", Subcommands: []command.Command{
	{
		Name: "save", OnNode: true, Usage: "write a backup of all keys of the running cluster to a file", ArgsUsage: "FILE",
		Description: "FILE is replaced only by a complete and verified snapshot; - is the standard output. Secrets stay encrypted.\n" +
			"Without --secrets-key, only this cluster can decrypt them, and only until its gossip key is rotated.\n" +
			"Create the key once with openssl rand -hex 32, and keep it apart from the snapshots.",
		Flags: slices.Concat(snapshotFlags, []command.Flag{
			{Name: "stale", Usage: "save what the node has, even if it lacks the newest writes; needs no quorum"},
		}),
		Run: runSnapshotSave,
	},
	{
		Name: "restore", OnNode: true, Usage: "restore the keys of a snapshot; certificates and credentials need --include", ArgsUsage: "FILE",
		Description: "Works in the same cluster and in a new one. Keys that the snapshot doesn't have are deleted. Prints the difference\n" +
			"and asks first. Credentials stay as they are unless --include names them; a new cluster needs --include all.\n" +
			"Revocations are only added. Blocks are added only to a cluster without stored routes, clusters and requirements.\n" +
			"FILE can also be an lkg-EPOCH-REV.snap, in which a node has put its data aside.",
		Flags: slices.Concat(snapshotFlags, restoreFlags), Run: runSnapshotRestore,
	},
	{
		Name: "inspect", Usage: "verify a snapshot and show what it contains", ArgsUsage: "FILE",
		Description: "Needs no agent. With --secrets-key, it also checks that the key belongs to the snapshot. -o name lists the keys.\n" +
			"FILE can also be an lkg-EPOCH-REV.snap, in which a node has put its data aside.",
		Flags: []command.Flag{secretsKeyFlag}, Run: runSnapshotInspect,
	},
}}

var secretsKeyFlag = command.Flag{Name: "secrets-key", Usage: "`FILE` with the key of the secrets in the snapshot, 32 or more random characters"}

var snapshotFlags = []command.Flag{
	secretsKeyFlag,
	{Name: "timeout", Value: "10s", Usage: "how long to wait for the leader in each step, a `DURATION`; the transfer may take 30m"},
}

// readSecretsKey returns the key in the file of --secrets-key, or "" without this flag.
func readSecretsKey(s *command.Session) (snapshot.Key, error) {
	if !s.IsSet("secrets-key") {
		return "", nil
	}
	name := s.String("secrets-key")
	text, err := userinput.ReadFile(name, userinput.Credential)
	if err != nil {
		return "", command.Unreadable("--secrets-key "+name, err).Try("for a new backup, create a key and keep it apart: openssl rand -hex 32 >" + name)
	}
	key, err := snapshot.ParseKey(userinput.SecretText(text))
	if err != nil {
		return "", command.Invalid("--secrets-key %s: %v", name, err)
	}
	return key, nil
}

func snapshotRequest(s *command.Session, e operation.Endpoint) (command.Request, error) {
	key, err := readSecretsKey(s)
	return command.Request{
		Endpoint: e, Query: url.Values{}, Header: http.Header{api.SecretsKeyHeader: {string(key)}},
		Bounded: true, Large: true,
	}, err
}

func runSnapshotSave(s *command.Session) error {
	name := s.Arg()
	if info, err := os.Lstat(name); name != "-" && err == nil && !info.Mode().IsRegular() {
		return command.Invalid("%s: is not a regular file; name a file, or - for the standard output", name)
	}
	if isSameFile(name, s.String("secrets-key")) {
		return command.Invalid("%s: is the file of --secrets-key, and the snapshot would replace the key; name another file", name)
	}
	if name == "-" && command.IsTerminal(s.Stdout) {
		return command.UsageError("snapshot save: the standard output is a terminal; redirect it, or name a file")
	}
	data, summary, err := downloadSnapshot(s)
	if err != nil {
		return err
	}
	if summary.Secrets > 0 && summary.SecretsKey == "" {
		s.Say("notice: %s can only be restored in this cluster, until its gossip key is rotated; use --secrets-key to avoid this", command.Plural(summary.Secrets, "secret"))
	}
	if summary.IncompleteCounts != "" {
		s.Say("notice: the counts of quotas may lack requests that were served by %s", summary.IncompleteCounts)
	}
	if name == "-" {
		return s.Out.Write(data, nil)
	}
	if err := diskwatch.WriteFile(name, data); err != nil {
		return fmt.Errorf("%s: can't be written: %w", name, command.RootCause(err))
	}
	s.Say("saved %s of revision %s to %s", command.Plural(summary.Keys, "key"), command.ShortRev(summary.Rev), name)
	return s.PrintResult(summary, name)
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// downloadSnapshot gets a snapshot from the agent and verifies it.
func downloadSnapshot(s *command.Session) (data []byte, summary snapshotSummary, err error) {
	r, err := snapshotRequest(s, endpoint.SaveSnapshot)
	if err != nil {
		return nil, summary, err
	}
	if !s.Bool("stale") {
		r.Query.Set("consistency", "linearizable")
	}
	if data, err = s.Agent.Do(s.Context, r); err != nil {
		if command.ExitCode(err) == command.ExitNoQuorum && !s.Bool("stale") {
			command.AsFailure(err).Next = "--stale, to save what this node has"
		}
		return nil, summary, err
	}
	if summary, err = summarizeSnapshot(bytes.NewReader(data)); err != nil {
		return nil, summary, fmt.Errorf("the response of %s %w", s.Agent.AgentAddress, err)
	}
	return data, summary, nil
}

// readSnapshot reads and verifies a file, or the standard input for "-". It stops at the first fault, so that a huge file
// of another kind is not read.
func readSnapshot(s *command.Session, name string) (data []byte, summary snapshotSummary, err error) {
	input := s.Stdin
	if name == "-" {
		name = "the standard input"
	} else {
		file, err := os.Open(name)
		if err != nil {
			return nil, summary, command.Unreadable(name, err)
		}
		defer file.Close()
		input = file
	}
	var read bytes.Buffer
	summary, err = summarizeSnapshot(io.TeeReader(input, &read))
	if errors.As(err, new(*fs.PathError)) {
		return nil, summary, command.Unreadable(name, err)
	}
	if err != nil {
		return nil, summary, command.Invalid("%s: %v", name, err)
	}
	return read.Bytes(), summary, nil
}

func runSnapshotRestore(s *command.Session) error {
	r, err := snapshotRequest(s, endpoint.RestoreSnapshot)
	if err != nil {
		return err
	}
	data, summary, err := readSnapshot(s, s.Arg())
	if err != nil {
		return err
	}
	r.Body = data
	r.Header.Set("Content-Type", "application/octet-stream")
	if summary.PutAside {
		return runRestoration(s, r, "restore", "the data that was put aside")
	}
	return runRestoration(s, r, "restore", "the snapshot of "+command.Clock(summary.SavedAt))
}

func runSnapshotInspect(s *command.Session) error {
	key, err := readSecretsKey(s)
	if err != nil {
		return err
	}
	_, summary, err := readSnapshot(s, s.Arg())
	if err != nil {
		return err
	}
	if key != "" && key.ID() != summary.SecretsKey {
		return command.Invalid("%s: is the key %s, but the snapshot was saved with the key %s", s.String("secrets-key"), key.ID(), cmp.Or(summary.SecretsKey, "of its cluster"))
	}
	return command.PrintSummary(s.Out, summary, summary.keys, summary.write)
}

// snapshotSummary describes a snapshot. Scripts read its JSON form.
type snapshotSummary struct {
	snapshot.Header
	SHA256   string         `json:"sha256"`
	Keys     int            `json:"keys"`
	Secrets  int            `json:"secrets"`          // keys with encrypted values
	Prefixes map[string]int `json:"prefixes"`         // number of keys under each
	Counts   bool           `json:"counts,omitempty"` // it has counts of quotas

	keys []string
}

func summarizeSnapshot(r io.Reader) (snapshotSummary, error) {
	summary := snapshotSummary{Prefixes: map[string]int{}}
	content, err := snapshot.Scan(r, func(e kv.Entry) error {
		summary.Counts = summary.Counts || strings.HasPrefix(string(e.Key), usageservice.SnapshotPrefix)
		if !restore.InSnapshot(e.Key) {
			return nil
		}
		summary.keys = append(summary.keys, string(e.Key))
		prefix, rest, _ := strings.Cut(string(e.Key), "/")
		if second, _, _ := strings.Cut(rest, "/"); prefix == "gateway" || prefix == "cluster" {
			prefix += "/" + second
		}
		summary.Prefixes[prefix]++
		if secrets.Has(e.Key, e.Value) {
			summary.Secrets++
		}
		return nil
	})
	summary.Header, summary.SHA256, summary.Keys = content.Header, content.SHA256, len(summary.keys)
	return summary, err
}

func (s snapshotSummary) write(w io.Writer) error {
	saved := fmt.Sprintf("%s by node %s, version %s", command.Clock(s.SavedAt), s.Node, s.Agent)
	if s.PutAside {
		saved = "put aside by a node whose data was replaced"
	}
	facts := command.Table{Rows: [][]string{
		{"revision", command.ShortRev(s.Rev)},
		{"saved", saved},
		{"checksum", "correct, SHA-256 " + s.SHA256},
		{"secrets", fmt.Sprint(s.Secrets) + command.When(s.Secrets > 0, ", encrypted with the key "+cmp.Or(s.SecretsKey, "of the cluster"))},
		{"keys", fmt.Sprint(s.Keys)},
	}}
	for prefix, count := range xslices.ByKey(s.Prefixes) {
		facts.Add("  "+prefix, fmt.Sprint(count))
	}
	if s.Counts {
		facts.Add("quotas", "has their counts"+command.When(s.IncompleteCounts != "", ", perhaps without some of "+s.IncompleteCounts))
	}
	return facts.Write(w, command.Style{})
}
