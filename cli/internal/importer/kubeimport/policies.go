package kubeimport

import (
	"cmp"
	"encoding/json"
	"strings"

	"grapevine/agent/kubernetes/gatewayapi"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/cli/internal/importer/source"
)

// skip remembers an object that no translation reads, because it may be a policy.
func (r *reader) skip(o object, at source.Message) {
	p := skippedObject{at: at}
	data, _ := json.Marshal(o)   // the API server has only what JSON can express
	_ = json.Unmarshal(data, &p) // the schema is unknown, so fields of other types stay empty
	p.Metadata.Namespace = cmp.Or(p.Metadata.Namespace, "default")
	p.at.Field = kuberoutes.RefOf(&kuberoutes.Kind{Name: p.Kind}, &p).String()
	r.skipped = append(r.skipped, p)
}

type skippedObject struct {
	gatewayapi.ForeignPolicy
	at source.Message
}

func (r *reader) notePolicies() {
	for _, p := range r.skipped {
		if routes, isPolicy := p.Routes(r.objects); isPolicy {
			p.at.Text = "the controller doesn't apply it; routes that lose it: " + cmp.Or(strings.Join(routes, ", "), "none in these files")
			r.result.Notices = append(r.result.Notices, p.at)
		}
	}
}
