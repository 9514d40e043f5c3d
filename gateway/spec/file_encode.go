package spec

import "encoding/json"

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
	// Older versions don't know these sections.
	if len(f.Consumers) > 0 {
		sections["consumers"] = f.Consumers
	}
	if len(f.Tenants) > 0 {
		sections["tenants"] = f.Tenants
	}
	if len(f.Policies) > 0 {
		sections["policies"] = f.Policies
	}
	if len(f.Secrets) > 0 {
		sections["secrets"] = f.Secrets
	}
	if len(f.Certs) > 0 {
		sections["certs"] = f.Certs
	}
	if len(f.variables) > 0 { // so that their values can still be hidden; older versions ignore the field
		sections["x-variables"] = f.variables
	}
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
	}
	if err := json.Unmarshal(input.Data, &recorded); err != nil {
		return nil, err
	}
	file.variables = recorded.Variables
	return file, nil
}
