package configcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv/keyscope"
)

var Diff = command.Command{
	Name: "diff", OnNode: true, Usage: "compare the cluster with configuration files, or two revisions",
	Description: "Prints what agent config apply would change, as a unified difference. Exits with 0 if nothing would change, with 1 if\n" +
		"there are differences, and with 2 or more after an error. Values of variables such as ${PASSWORD} are not printed.\n" +
		"It also prints the faults and findings that apply would have. With --check, it exits with 3 if the write would be\n" +
		"rejected or has a new warning, and otherwise with 0.\n" +
		"With --from or --to, it compares two revisions instead, and reads no files. The text then leaves out keys below\n" +
		"cluster/, unless --prefix names them.",
	Flags: slices.Concat(filesFlags, []command.Flag{
		{Name: "check", Usage: "exit with 0 unless the write would be rejected or has a new warning"},
		{Name: "strict", Usage: "with --check: also fail if requests need fewer checks, or working ones are rejected"},
		{Name: "accept", Repeated: true, Usage: "with --check: accept the finding `CODE:KEY`"},
		{Name: "from", Usage: "the first revision, `REV`; by default the one before --to"},
		{Name: "to", Usage: "the second revision, `REV`; by default the current one"},
		{Name: "prefix", Usage: "with --from or --to: compare only the keys under `PREFIX`"},
	}),
	Run: runConfigDiff,
}

// filesFlags are the flags of the commands that compare the cluster with files.
var filesFlags = []command.Flag{
	fileFlag,
	{Name: "prune", Usage: "delete keys that are not in the files, if the files have other keys of that kind"},
	{Name: "manager", Usage: "record `NAME` as the manager of the files' keys; --prune then deletes only this manager's keys, of any kind"},
	{Name: "listeners", Usage: "include the named listeners of the files, and the settings of http and https, as gateway/listeners/NAME"},
}

func runConfigDiff(s *command.Session) error {
	file, found, err := requestedDifferences(s)
	if s.Bool("check") && errors.Is(err, errNotOwned) {
		return refused(err)
	}
	if err != nil {
		return comparisonFailure(err)
	}
	if len(found) == 0 {
		s.Say("no differences")
	}
	if !s.IsSet("to") {
		s.SayNotices(pendingNotices(s, nil))
	}
	shown := shownOf(s, s.String("prefix"), found)
	name := func(d difference) string { return d.Key }
	certain := xslices.Without(shown, func(d difference) bool { return d.next.looksSame })
	err = command.PrintList(s.Out, shown, name, func(w io.Writer) error { return writeDifferences(w, certain, s.Out.Style) })
	if err != nil {
		return err
	}
	if len(certain) > 0 {
		s.Say("%s", summary(certain))
	}
	if len(shown) < len(found) {
		s.Say("notice: left out %s below %s; add --prefix %[2]s to see the difference", command.Plural(len(found)-len(shown), "key"), clusterPrefix)
	}
	if err := reviewFile(s, file, found); err != nil || len(found) == 0 || s.Bool("check") {
		return err
	}
	return command.SilentExit(command.ExitFailure)
}

// requestedDifferences compares what the flags name: two revisions, or the cluster and files, which it returns too.
func requestedDifferences(s *command.Session) (*spec.File, []difference, error) {
	if err := cmp.Or(checkRevisions(s, "from", "to"), checkReviewFlags(s)); err != nil {
		return nil, nil, err
	}
	revisions := s.IsSet("from") || s.IsSet("to")
	switch {
	case revisions && (s.IsSet("file") || s.IsSet("prune")):
		return nil, nil, command.UsageError("config diff: --from and --to compare revisions, and can't be used with -f or --prune")
	case revisions && s.IsSet("manager"):
		return nil, nil, command.UsageError("config diff: --manager needs -f")
	case revisions && s.IsSet("listeners"):
		return nil, nil, command.UsageError("config diff: --listeners needs -f; revisions are always compared with their listeners")
	case revisions:
		found, partial, err := diffRevisions(s, s.String("prefix"), s.String("from"), s.String("to"))
		if partial {
			s.Say("notice: only the operators' keys below gateway/ were compared, because a revision is no longer kept for other keys")
		}
		return nil, found, err
	case s.IsSet("prefix"):
		return nil, nil, command.UsageError("config diff: --prefix needs --from or --to")
	}
	return diffFiles(s)
}

// diffFiles reads the files of -f, and compares the cluster with them.
func diffFiles(s *command.Session) (*spec.File, []difference, error) {
	file, err := readConfiguration(s)
	if err != nil {
		return nil, nil, err
	}
	found, err := diffFile(s, file)
	return file, found, err
}

// readConfiguration parses the files of -f. It prints a notice for the sections that are not compared with the cluster.
func readConfiguration(s *command.Session) (*spec.File, error) {
	names := s.StringSlice("file")
	if len(names) == 0 {
		return nil, command.UsageError("config %s: give files with -f", s.Command.Name)
	}
	inputs, err := readInputs(s.Program, names)
	if err != nil {
		return nil, err
	}
	file, err := spec.ParseFiles(inputs...)
	if err != nil {
		return nil, command.Faulty("", err)
	}
	s.SayNotices(file.Notices)
	_, others := file.SharedSections()
	if i := slices.Index(others, "listeners"); i >= 0 && s.Bool("listeners") {
		others = slices.Delete(others, i, i+1)
		if file.Listeners != (spec.Listeners{}) {
			s.Say("notice: not compared, because each node has its own: the addresses of http, https, admin and the other built-in listeners")
		}
	}
	if own := xslices.Without(others, isSecretSection); len(own) > 0 {
		s.Say("notice: not compared, because each node has its own: %s", strings.Join(own, ", "))
	}
	if slices.Contains(others, "listeners") {
		s.Say("notice: the addresses, trusted proxies and client certificates of listeners are not written; use agent run --config, or add --listeners")
	}
	if secret := slices.DeleteFunc(others, func(name string) bool { return !isSecretSection(name) }); len(secret) > 0 {
		s.Say("notice: not compared, because the cluster does not show its secrets: %s; write them with agent config set gateway/%s/NAME -", strings.Join(secret, ", "), secret[0])
	}
	return file, nil
}

func isSecretSection(name string) bool { return name == "secrets" || name == "certs" }

// keptByPrune is a key that --prune never deletes, because it contains the tokens of services.
const keptByPrune = "gateway/config/announce"

// fileValues returns the values of files by their keys in the store.
func fileValues(file *spec.File, withListeners bool) map[string][]byte {
	values := file.SharedValues()
	if withListeners {
		for name, l := range file.NamedListeners {
			values["gateway/listeners/"+name] = spec.Encode(l)
		}
	}
	return values
}

// withoutReach returns a team's settings without the field within, which the agent has added to them. It returns nil for other values.
func withoutReach(e api.Envelope) []byte {
	if !spec.IsSettings(e.Key, e.Value) {
		return nil
	}
	decoded, _ := spec.DecodeStored(e.Key, e.Value) // IsSettings has decoded it
	r := decoded.Value.(*spec.Route)
	r.Within = nil
	return spec.Encode(r)
}

// diffFile compares the cluster with a configuration from files. With --prune, the result also contains the stored
// keys that are missing in the files, as keys to delete.
func diffFile(s *command.Session, file *spec.File) ([]difference, error) {
	prune, manager := s.Bool("prune"), s.String("manager")
	if s.IsSet("manager") && !managerName.MatchString(manager) {
		return nil, command.UsageError("--manager %q: must be 1 to 128 letters, digits and characters of ._:/@-", manager)
	}
	values := map[string]wanted{}
	for key, value := range fileValues(file, s.Bool("listeners")) {
		at := file.Locate(spec.Fault{Key: key})
		values[key] = wanted{value: value, origin: fmt.Sprintf("%s:%d", at.File, at.Line)}
	}
	stored, err := storedSections(s, file, values)
	if err != nil {
		return nil, err
	}
	stored = slices.DeleteFunc(stored, func(e api.Envelope) bool {
		_, listed := values[e.Key]
		isKept := e.Key == keptByPrune || strings.HasPrefix(e.Key, plan.RequirementPrefix)
		return !listed && (!prune || isKept || spec.ManagerOf(e.Key, e.Value) != "")
	})
	if manager == "" {
		s.SayNotices(prunedFromOthers(s.Agent.Token, stored, values))
	} else {
		stored = slices.DeleteFunc(stored, func(e api.Envelope) bool { return values[e.Key].value == nil && managerOf(e) != manager })
		s.SayNotices(applyManager(manager, stored, values))
	}
	// The agent hides the hashes of credentials from a token that may only read, so such values can't be fully compared.
	var unreadable []string
	for i, e := range stored {
		if next, listed := values[e.Key]; listed && next.value != nil && bytes.Equal(withoutReach(e), next.value) {
			next.value = e.Value
			values[e.Key] = next
		}
		if next, listed := values[e.Key]; listed && s.Command.Name != "apply" && hasHiddenHashes(e) {
			stored[i].Value, next.value = withoutHidden(e.Value, next.value)
			values[e.Key] = next
		}
		switch {
		case !hasHiddenHashes(stored[i]):
		case s.Bool("check"):
			unreadable = append(unreadable, e.Key)
			if next, listed := values[e.Key]; listed {
				// Hiding also gives both values the same order of fields.
				was, _ := spec.HideCredentials(e.Key, stored[i].Value)
				is, _ := spec.HideCredentials(e.Key, next.value)
				next.looksSame = bytes.Equal(was, is)
				values[e.Key] = next
			}
		default:
			return nil, command.Fail(command.ExitDenied, "%s: can't be compared, because this token may not read its hashes", e.Key).
				Try("a token of the role write or admin")
		}
	}
	if n := len(unreadable); n > 0 {
		more := command.When(n > 1, fmt.Sprintf(" (%d keys like this, the last is %s)", n, unreadable[n-1]))
		s.SayNotices(spec.Faults{{Key: unreadable[0], Problem: "counts as changed, because this token may not read its hashes" + more}})
	}
	s.Variables = file.HideVariables()
	found := differences(stored, values, &masker{file, s.Variables})
	s.SayNotices(plainCredentials(file, found))
	return found, sayOverriddenBreakers(s, file)
}

// storedSections returns the stored keys of the sections, such as routes or clusters, that the files have. With --manager and
// --prune, it also returns the keys of the other sections, because a section disappears from the files with its last entry. It
// doesn't if the files have no section at all: they were probably truncated, and must prune nothing.
func storedSections(s *command.Session, file *spec.File, values map[string]wanted) (stored []api.Envelope, _ error) {
	sections, others := file.SharedSections()
	otherSections := []string{"routes", "clusters", "consumers", "tenants", "policies", "config"}
	if s.Bool("listeners") {
		otherSections = append(otherSections, "listeners")
		if slices.Contains(others, "listeners") {
			sections = append(sections, "listeners")
		}
	}
	prunesAll := s.IsSet("manager") && s.Bool("prune") && len(sections) > 0
	otherSections = slices.DeleteFunc(otherSections, func(name string) bool { return !prunesAll || slices.Contains(sections, name) })
	for _, section := range append(sections, otherSections...) {
		var listing api.Listing
		r := command.ListRequest("gateway/"+section+"/", false)
		if s.Command.Name == "apply" || s.Bool("check") {
			r = linearizable(r)
		}
		err := s.Fetch(r, &listing)
		if command.ExitCode(err) == command.ExitDenied && slices.Contains(otherSections, section) { // the token has no such keys
			continue
		}
		if err != nil {
			return nil, err
		}
		if err := checkOwned(values, "gateway/"+section+"/", listing.Prefixes); err != nil {
			return nil, err
		}
		stored = append(stored, listing.Entries...)
	}
	return stored, nil
}

var errNotOwned = errors.New("a key of the files is outside the token's prefixes")

// checkOwned returns an error if a listing has left out a key of the files, because it is outside the token's prefixes.
// The key would look new, whether it exists or not.
func checkOwned(values map[string]wanted, section string, prefixes []string) error {
	scope := keyscope.Scope{Prefixes: prefixes}
	for key, value := range xslices.ByKey(values) {
		if strings.HasPrefix(key, section) && !scope.Covers(key) {
			return &command.Failure{
				Code:    command.ExitDenied,
				Problem: fmt.Sprintf("%s: %s: can't be compared, because this token is limited to keys under %s", value.origin, key, strings.Join(prefixes, ", ")),
				Next:    "another id in the file, or a token for this key",
				Cause:   errNotOwned,
			}
		}
	}
	return nil
}

// hasHiddenHashes reports whether the agent has hidden hashes in a value, because the client may only read.
func hasHiddenHashes(e api.Envelope) bool {
	hidden, found := spec.HideCredentials(e.Key, e.Value)
	return found && bytes.Count(hidden, []byte(`"hidden"`)) == bytes.Count(e.Value, []byte(`"hidden"`))
}

// comparisonFailure changes the exit code 1 of an error to 2, because config diff and config plan exit with 1 to report differences.
func comparisonFailure(err error) error {
	f := command.AsFailure(err)
	if f.Code != command.ExitFailure {
		return err
	}
	f.Code = command.ExitUsage
	return f
}
