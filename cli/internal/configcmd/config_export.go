package configcmd

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/agent/api"
	"grapevine/cli/internal/command"
	"grapevine/gateway/rollout/unfinished"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// exported lists the sections that agent config export writes. The section consumers is not exported, because it
// contains hashes of passwords. Weak passwords can be guessed from their hashes.
var exported = []string{"clusters", "config", "policies", "requirements", "routes", "tenants"}

var Export = command.Command{
	Name: "export", OnNode: true, Usage: "print the configuration of the cluster as a file",
	Description: "The file is for agent config apply, which finds no difference to the cluster. The same configuration always gives the same\n" +
		"text. Secrets, certificates, consumers and the tokens of services are left out. A comment lists what else is left out,\n" +
		"except for keys that are generated from Kubernetes resources.",
	Flags: []command.Flag{
		{Name: "file", Aliases: []string{"f"}, Usage: "write one file for each section to `DIRECTORY`, and replace older ones"},
		{Name: "listeners", Usage: "include the stored listeners, for agent config apply --listeners"},
		{Name: "at", Usage: "the configuration at revision `REV`"},
	},
	Run: runConfigExport,
}

func runConfigExport(s *command.Session) error {
	if s.IsSet("output") {
		return command.UsageError("config export: --output can't be used, because the result is always a YAML file")
	}
	if err := checkRevisions(s, "at"); err != nil {
		return err
	}
	r := command.ListRequest("", false)
	s.AddFlags(r.Query, "at")
	var listing api.Listing
	if err := s.Fetch(r, &listing); err != nil {
		return err
	}
	if listing.Prefixes != nil { // applied with --prune and another token, the file would delete the keys of others
		return command.Fail(command.ExitDenied, "config export: needs all keys, but this token is limited to keys under %s", strings.Join(listing.Prefixes, ", ")).
			Try("agent config list --values")
	}
	sections := map[string]any{}
	for _, name := range exported {
		sections[name] = map[string]any{}
	}
	if s.Bool("listeners") {
		sections["listeners"] = map[string]any{}
	}
	left := map[string]int{}  // number of omitted keys by prefix
	var hidden []api.Envelope // values in which the agent has hidden hashes from this token
	for _, e := range listing.Entries {
		kind, section, id := splitKey(e.Key)
		entries, ok := sections[section].(map[string]any)
		switch {
		case e.Class == "ephemeral", kind == "cluster", spec.Managed(e.Key), e.Key == string(unfinished.Key), spec.ManagerOf(e.Key, e.Value) != "":
			continue // written by nodes, not by users
		case !ok || e.Key == keptByPrune:
			left[kind]++
			continue
		case hasHiddenHashes(e):
			hidden = append(hidden, e)
			continue
		}
		value, err := fileValue(e)
		if err != nil {
			return err
		}
		entries[id] = value
	}
	// Few sites have requirements, so an empty section is only written to replace an older export.
	_, err := os.Stat(filepath.Join(s.String("file"), "requirements.yaml"))
	if len(sections["requirements"].(map[string]any)) == 0 && (err != nil || s.String("file") == "") {
		delete(sections, "requirements")
	}
	if n := left["gateway/listeners"]; n > 0 {
		s.Say("notice: left out %s; add --listeners", command.Plural(n, "stored listener"))
	}
	text := command.AppendYAML(remarks(left), sections)
	if err := checkExport(text, listing.Entries); err != nil {
		return err
	}
	// Values with hidden hashes are added only after the check, because they make the file invalid. That is intended: if they
	// were left out, agent config apply --prune would delete them.
	for _, e := range hidden {
		_, section, id := splitKey(e.Key)
		sections[section].(map[string]any)[id], _ = command.DecodeJSON(e.Value)
		s.Say("notice: %s: its hashes are hidden from this token, so agent config apply rejects the file", e.Key)
	}
	if hidden != nil {
		text = command.AppendYAML(remarks(left), sections)
	}
	if dir := s.String("file"); dir != "" {
		return writeExport(dir, sections, remarks(left))
	}
	_, err = s.Stdout.Write(text)
	return err
}

// splitKey splits a key such as gateway/routes/shop into the prefix gateway/routes, the section routes and the id shop.
// For keys in another form, section and id are empty.
func splitKey(key string) (prefix, section, id string) {
	steps := strings.SplitN(key, "/", 3)
	switch {
	case steps[0] != "gateway" || len(steps) < 2:
		return steps[0], "", ""
	case len(steps) == 2:
		return key, "", ""
	case key == keptByPrune:
		return key, steps[1], steps[2]
	}
	return steps[0] + "/" + steps[1], steps[1], steps[2]
}

// fileValue returns the value of a key for a configuration file. It escapes ${, because ${ begins a variable in files.
func fileValue(e api.Envelope) (any, error) {
	fields, err := spec.TextsWithVariables(e.Key, e.Value)
	if err != nil {
		return nil, command.Faulty(e.Key, err)
	}
	value, err := command.DecodeJSON(canonical(e.Key, e.Value))
	if err != nil || len(fields) == 0 {
		return value, err
	}
	return mapTexts(value, "", func(field, text string) string {
		if fields[field] {
			text = strings.ReplaceAll(text, "${", "$${")
		}
		return text
	}), nil
}

// checkExport returns an error if a value in the exported file differs from the stored value. This can happen if an
// older version has stored a value that a file can't contain.
func checkExport(text []byte, stored []api.Envelope) error {
	file, err := spec.ParseFiles(spec.Input{Name: "export", Data: text})
	if err != nil {
		return command.Faulty("", err)
	}
	values := fileValues(file, true)
	for _, e := range stored {
		if value, ok := values[e.Key]; ok && !isSame(e, wanted{value: value}) {
			return command.Invalid("%s: can't be exported, because a file would give it another value: %s", e.Key, value)
		}
	}
	return nil
}

// writeExport writes one file for each section. Empty sections are written too, to replace the files of an earlier export.
func writeExport(dir string, sections map[string]any, remarks []byte) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, entries := range sections {
		text := command.AppendYAML(nil, map[string]any{name: entries})
		if name == "config" {
			text = append(slices.Clone(remarks), text...)
		}
		if err := os.WriteFile(filepath.Join(dir, name+".yaml"), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// remarks returns a YAML comment that lists how many keys with each prefix were left out.
func remarks(left map[string]int) []byte {
	if len(left) == 0 {
		return nil
	}
	text := []byte("# Left out, because it may be secret, or because files have no section for it:\n")
	for prefix, count := range xslices.ByKey(left) {
		text = fmt.Appendf(text, "# %s: %s\n", prefix, command.Plural(count, "key"))
	}
	return text
}
