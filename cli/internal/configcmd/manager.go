package configcmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"grapevine/agent/api"
	"grapevine/agent/apitoken"
	"grapevine/cli/internal/command"
	"grapevine/gateway/analysis"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file implements --manager, with which several pipelines can apply their files to one cluster. A manager is a name for one set
// of files. For example,
//
//	agent config apply -f shop.yaml --manager shop --prune
//
// labels each key of shop.yaml with the manager shop, and deletes only the other keys that have this label.
//
// A consumer's API keys and password are often set by commands, and are not in the files. They are then kept. A second label lists
// the credential fields that did come from the files, so that removing such a field from the files removes it from the store.

var managerName = regexp.MustCompile(`^[\w.:/@-]{1,128}$`)

// credentialFields are the fields of a consumer that hold its credentials.
var credentialFields = []string{"keys", "password"}

// managerOf returns the manager in the labels of a stored value, or "".
func managerOf(e api.Envelope) string { return analysis.Labels(e.Value)[analysis.ManagerLabel] }

// fieldsOf returns the fields of a JSON object, or nil if value is empty or not an object.
func fieldsOf(value []byte) (fields map[string]json.RawMessage) {
	_ = json.Unmarshal(value, &fields)
	return fields
}

// applyManager modifies values, the values that the files want. It adds the manager's labels to them, and copies into each consumer
// the stored credentials that did not come from the files. It returns a notice for each credential that it keeps for a consumer that
// had no manager before.
func applyManager(manager string, stored []api.Envelope, values map[string]wanted) (notices spec.Faults) {
	for key, next := range values {
		if strings.HasPrefix(key, "gateway/requirements/") { // a label would be a change, which needs an admin
			continue
		}
		fields, labels := fieldsOf(next.value), map[string]string{}
		maps.Copy(labels, analysis.Labels(next.value))
		labels[analysis.ManagerLabel] = manager
		delete(labels, analysis.ListedLabel)
		for _, name := range credentialFields {
			if fields[name] != nil && strings.HasPrefix(key, plan.ConsumerPrefix) {
				labels[analysis.ListedLabel] = strings.TrimSpace(labels[analysis.ListedLabel] + " " + name)
			}
		}
		fields["labels"] = spec.Encode(labels)
		next.value = spec.Encode(fields)
		values[key] = next
	}
	for _, e := range stored {
		next, isListed := values[e.Key]
		if !isListed || !strings.HasPrefix(e.Key, plan.ConsumerPrefix) {
			continue
		}
		old, fields := fieldsOf(e.Value), fieldsOf(next.value)
		for _, name := range credentialFields {
			if old[name] == nil || fields[name] != nil || strings.Contains(analysis.Labels(e.Value)[analysis.ListedLabel], name) {
				continue
			}
			fields[name] = old[name]
			if managerOf(e) == "" { // it is unknown whether an earlier file had them
				notices = append(notices, spec.Fault{Key: e.Key, Field: name, Problem: "kept as stored, because the files have none; agent consumers revoke ends them"})
			}
		}
		next.value = spec.Encode(fields)
		values[e.Key] = next
	}
	return notices
}

// withoutHidden returns the stored and the wanted value of a consumer without the credential fields that are "hidden" in the wanted
// value. The agent hides hashes from a token that may only read, and applyManager has copied these fields unchanged. The rest can
// then be compared.
func withoutHidden(stored, next []byte) (before, after []byte) {
	old, fields := fieldsOf(stored), fieldsOf(next)
	for _, name := range credentialFields {
		if strings.Contains(string(fields[name]), `"hidden"`) {
			delete(old, name)
			delete(fields, name)
		}
	}
	return spec.Encode(old), spec.Encode(fields)
}

// prunedFromOthers returns a notice for each other party whose keys --prune would delete without --manager. Such a party is a
// manager, or another token or client certificate that is not the last writer of any key in the files. The latter is a guess at
// another team, because only an admin can list the teams.
func prunedFromOthers(token string, stored []api.Envelope, values map[string]wanted) (notices spec.Faults) {
	name, _ := apitoken.NameIn(token)
	own := map[string]bool{"token:" + name: true}
	for _, e := range stored {
		own[e.By] = own[e.By] || values[e.Key].value != nil
	}
	lost := map[string][]string{}
	for _, e := range stored {
		switch {
		case values[e.Key].value != nil:
		case managerOf(e) != "":
			owner := "the manager " + managerOf(e)
			lost[owner] = append(lost[owner], e.Key)
		case !own[e.By] && (strings.HasPrefix(e.By, "token:") || strings.HasPrefix(e.By, "cert:")):
			lost[e.By] = append(lost[e.By], e.Key)
		}
	}
	for owner, keys := range xslices.ByKey(lost) {
		problem := fmt.Sprintf("--prune deletes %s of %s, including this one; with --manager NAME, it deletes only your own", command.Plural(len(keys), "key"), owner)
		notices = append(notices, spec.Fault{Key: keys[0], Problem: problem})
	}
	return notices
}
