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

var managerName = regexp.MustCompile(`^[\w.:/@-]{1,128}$`)

var credentialFields = []string{"keys", "password"}

func managerOf(e api.Envelope) string { return analysis.Labels(e.Value)[analysis.ManagerLabel] }

// fieldsOf returns no fields for a value that is absent or no object.
func fieldsOf(value []byte) (fields map[string]json.RawMessage) {
	_ = json.Unmarshal(value, &fields)
	return fields
}

// manage adds the labels of a manager to the wanted values, and the stored credentials that don't come from its files.
func manage(manager string, stored []api.Envelope, values map[string]wanted) (notices spec.Faults) {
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

// withoutHidden returns a consumer without those hidden credentials that the wanted value keeps, so that a reader can
// compare the rest.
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

// othersLosses returns a notice for each owner whose keys are pruned without --manager. Only an admin can list the teams,
// so a team is any other token that has written none of the files' keys.
func othersLosses(token string, stored []api.Envelope, values map[string]wanted) (notices spec.Faults) {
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
