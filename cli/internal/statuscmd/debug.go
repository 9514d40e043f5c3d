package statuscmd

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"grapevine/agent/debugbundle"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
)

// bundleTimeout replaces the default of --timeout, because the node may be overloaded.
const bundleTimeout = 2 * time.Minute

var Debug = command.Command{Name: "debug", OnNode: true, Usage: "collect information for a bug report", Subcommands: []command.Command{{
	Name: "bundle", Usage: "save the node's state, configuration and log, without secrets", ArgsUsage: "[FILE]",
	Description: "Writes a new archive, by default grapevine-debug-TIME.tar.gz; - is the standard output. The archive contains names, hosts\n" +
		"and addresses, so read it before you publish it. Profiles are only included if the node is reached over its unix socket.\n" +
		"The default of --timeout is 2m for this command.",
	Flags: []command.Flag{{Name: "cpu", Usage: "also record a CPU profile for `DURATION`, such as 30s"}},
	Run:   runDebugBundle,
}}}

func runDebugBundle(s *command.Session) error {
	name := cmp.Or(s.Arg(), "grapevine-debug-"+time.Now().UTC().Format("20060102-150405")+".tar.gz")
	if name == "-" && command.IsTerminal(s.Stdout) {
		return command.UsageError("debug bundle: the standard output is a terminal; redirect it, or give a file name")
	}
	if _, err := os.Lstat(name); err == nil && name != "-" {
		return command.Failed("%s: already exists", name).Try("another file name")
	}
	archive, files, err := fetchBundle(s)
	if err != nil {
		return err
	}
	if name == "-" {
		_, err := s.Stdout.Write(archive)
		return err
	}
	if err := saveBundle(name, archive); err != nil {
		return err
	}
	s.Say("saved %s without secrets; they contain names, hosts and addresses, so read them before you publish them", command.Plural(len(files), "file"))
	return s.PrintLine(map[string]any{"file": name, "bytes": len(archive), "contents": files}, name)
}

// fetchBundle returns the archive and the names of its files. It prints what the agent could not collect.
func fetchBundle(s *command.Session) (archive []byte, names []string, err error) {
	cpu, err := time.ParseDuration(cmp.Or(s.String("cpu"), "0s"))
	if err != nil || cpu < 0 || cpu > debugbundle.MaxProfile {
		return nil, nil, command.UsageError("--cpu %q: not a duration of at most %s, like 30s", s.String("cpu"), debugbundle.MaxProfile)
	}
	if !s.IsSet("timeout") {
		s.Agent.Timeout = bundleTimeout
	}
	s.Agent.Timeout += cpu
	r := command.Request{Endpoint: endpoint.DebugBundle, Query: url.Values{"cpu": {cpu.String()}}}
	if archive, err = s.Agent.Do(s.Context, r); err != nil {
		return nil, nil, err
	}
	files, err := debugbundle.Read(bytes.NewReader(archive))
	if err != nil {
		return nil, nil, command.NotAnAgent(r, err.Error())
	}
	for line := range strings.Lines(string(files[debugbundle.ProblemsFile])) {
		s.Say("notice: not included: %s", strings.TrimSpace(line))
	}
	return archive, slices.Sorted(maps.Keys(files)), nil
}

// saveBundle creates a file that only its owner can read. It leaves no incomplete file behind.
func saveBundle(name string, archive []byte) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(archive)
	if err = errors.Join(err, file.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return nil
}
