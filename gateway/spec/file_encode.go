package spec

import (
	"encoding/json"
	"slices"
	"strings"
)

// Encode returns the content of the files as one JSON file for ParseFilled. It leaves
// out the section announce, which only agent announce reads.
func (f *File) Encode() []byte {
	config := map[string]any{}
	for section, decoded := range f.Config {
		config[section] = decoded.Value
	}
	sections := map[string]any{
		"node": f.Node, "listeners": f.ListenersSection(), certificatesSection: f.Certificates, "routes": f.Routes, "clusters": f.Clusters, "config": config,
	}
	if len(f.Consumers) > 0 {
		sections["consumers"] = f.Consumers
	}
	if len(f.Tenants) > 0 {
		sections["tenants"] = f.Tenants
	}
	if len(f.Policies) > 0 {
		sections["policies"] = f.Policies
	}
	if len(f.Requirements) > 0 {
		sections["requirements"] = f.Requirements
	}
	if len(f.Secrets) > 0 {
		sections["secrets"] = f.Secrets
	}
	if len(f.Certs) > 0 {
		sections["certs"] = f.Certs
	}
	if len(f.variables) > 0 { // so that their values can still be hidden
		sections["x-variables"] = f.variables
	}
	sections["x-empty"] = f.empty // for Emptied
	return Encode(sections)
}

// ParseFilled reads the output of File.Encode. Variables are already replaced there, so
// ${NAME} is ordinary text.
func ParseFilled(input Input) (*File, error) {
	file, err := parseFiles(nil, []Input{input})
	if err != nil || !json.Valid(input.Data) { // only JSON is from Encode
		return file, err
	}
	var recorded struct {
		Variables map[string]string `json:"x-variables"`
		Empty     map[string]bool   `json:"x-empty"`
	}
	if err := json.Unmarshal(input.Data, &recorded); err != nil {
		return nil, err
	}
	file.variables = recorded.Variables
	if recorded.Empty != nil { // earlier releases did not record it
		file.empty = recorded.Empty
	}
	return file, nil
}

// sharedSections lists the sections of configuration files whose entries can also be read from the cluster, as keys.
// The sections secrets and certs are excluded, because their values can't be read from the cluster.
var sharedSections = []string{"routes", "clusters", "consumers", "tenants", "policies", "requirements", "config"}

// SharedSections returns the names of the sections in the files, in a fixed order. shared contains the sections whose
// entries can also be read from the cluster, such as routes from the keys below gateway/routes/. others contains all
// other sections.
func (f *File) SharedSections() (shared, others []string) {
	for _, name := range fileSections {
		switch {
		case !f.sections[name]:
		case slices.Contains(sharedSections, name):
			shared = append(shared, name)
		default:
			others = append(others, name)
		}
	}
	return shared, others
}

// SharedValues returns the values in the shared sections by key, as canonical JSON. See SharedSections.
func (f *File) SharedValues() map[string][]byte {
	values := map[string][]byte{}
	add(values, "routes", f.Routes)
	add(values, "clusters", f.Clusters)
	add(values, "consumers", f.Consumers)
	add(values, "tenants", f.Tenants)
	add(values, "policies", f.Policies)
	add(values, "requirements", f.Requirements)
	for _, section := range f.Config {
		values[section.Key] = section.JSON
	}
	return values
}

// SharedValue returns the decoded value of a key in the shared sections, or nil. The caller must not modify it.
func (f *File) SharedValue(key string) any {
	kind, id, _ := strings.Cut(strings.TrimPrefix(key, root+"/"), "/")
	if kind == "config" { // each node asks for one at its start, and a search would unpack all places
		return f.Config[id].Value
	}
	if _, found := f.positions.Find(key); !found {
		return nil
	}
	switch kind {
	case "routes":
		return f.Routes[id]
	case "clusters":
		return f.Clusters[id]
	case "consumers":
		return f.Consumers[id]
	case "tenants":
		return f.Tenants[id]
	case "policies":
		return f.Policies[id]
	case "requirements":
		return f.Requirements[id]
	}
	return nil
}

// UsesVariables reports whether variables were replaced in the value of a key.
func (f *File) UsesVariables(key string) bool {
	written := map[string]string{}
	if t := f.positions.Tree(key); t != nil {
		collectFilled(t, written)
	}
	return len(written) > 0
}

func add[T any](values map[string][]byte, kind string, entries map[string]*T) {
	for id, value := range entries {
		values[strings.Join([]string{root, kind, id}, "/")] = Encode(value)
	}
}

// Unfilled returns the original text of a field in the files, such as ${PASSWORD}, before its variables were replaced.
// filled is false if no variables were replaced in the field.
func (f *File) Unfilled(key, field string) (text string, filled bool) {
	t := f.positions.Tree(key)
	if t == nil {
		return "", false
	}
	if t = findIn(t, field); !t.IsFilled() {
		return "", false
	}
	return t.Items[0].Text, true
}
