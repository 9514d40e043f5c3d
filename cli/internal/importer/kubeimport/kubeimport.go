// Package kubeimport shows what the Kubernetes controller would make of manifest files.
package kubeimport

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"grapevine/agent/kubernetes/ingress"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/kubernetes/translate"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/yamltext"
)

// exampleAddresses stand for --kubernetes-addresses. They are reserved for documentation (RFC 5737).
var exampleAddresses = netip.MustParsePrefix("192.0.2.0/24")

type object = map[string]any

// reader collects the objects of all files.
type reader struct {
	objects kuberoutes.Objects
	places  map[kuberoutes.Ref]source.Message // without Text
	result  importer.Result
	skipped []skippedObject
	// classes has the annotations of the IngressClasses in the files, by name.
	classes map[string]map[string]string
}

// Convert translates all Ingresses and Gateways in the files, whatever their class. Gateways share the chart's address,
// unless ownAddresses is set.
func Convert(inputs []spec.Input, ownAddresses bool) (*importer.Result, error) {
	r := &reader{objects: kuberoutes.Objects{}, places: map[kuberoutes.Ref]source.Message{}, result: importer.Result{Values: map[string][]byte{}}}
	for _, input := range inputs {
		if err := r.read(input); err != nil {
			return nil, spec.Faults{{File: input.Name, Problem: err.Error()}}
		}
	}
	r.shareClassSettings()
	out := new(translate.Translator).Translate(r.input(ownAddresses))
	for _, e := range out.Events {
		r.note(kuberoutes.RefOf(e.Kind, e.Object), e.Message)
	}
	for _, s := range out.Statuses {
		r.noteConditions(kuberoutes.RefOf(s.Kind, s.Object), generic(s.Status))
		if !ownAddresses {
			r.noteAddresses(s)
		}
	}
	for _, key := range out.Keys {
		r.addKey(key)
	}
	r.addExamples(out.Keys)
	r.result.Summary = summary(r.objects, out)
	if len(out.Keys) == 0 && len(r.result.Notices) == 0 {
		return nil, spec.Faults{{File: inputs[0].Name, Problem: "has no Ingress and no Gateway; render a chart with helm template, or run kubectl get ingress,service -A -o yaml"}}
	}
	r.notePolicies()
	slices.SortStableFunc(r.result.Notices, func(a, b source.Message) int { return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line) })
	r.result.Notices = slices.Compact(r.result.Notices)
	return &r.result, nil
}

func (r *reader) read(input spec.Input) error {
	text, err := spec.Text(input.Data)
	if err != nil {
		return err
	}
	switch values, denseLine := userinput.CountValues([]byte(text)); {
	case denseLine > 0:
		return fmt.Errorf("line %d: %s", denseLine, userinput.TooDense)
	case values > spec.MaxFileValues:
		return fmt.Errorf("has more than %d values, which is the limit: split the file", spec.MaxFileValues)
	}
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := yamltext.CheckNames(&document); err != nil {
			return err
		}
		quoteKeys(&document)
		var o object
		if err := document.Decode(&o); err != nil {
			return fmt.Errorf("line %d: not a Kubernetes object; render templates with helm template first", document.Content[0].Line)
		}
		items, isList := o["items"].([]any)
		if !isList {
			items = []any{o}
		}
		for _, item := range items {
			o, _ := item.(object)
			if err := r.add(o, source.Message{File: input.Name, Line: document.Content[0].Line}); err != nil {
				return fmt.Errorf("line %d: %w", document.Content[0].Line, err)
			}
		}
	}
}

// quoteKeys makes all keys strings, as kubectl does. The ports in a ConfigMap for TCP services are numbers, for example.
func quoteKeys(n *yaml.Node) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 && child.Kind == yaml.ScalarNode && child.Tag != "!!merge" {
			child.Tag = "!!str"
		}
		quoteKeys(child)
	}
}

// add adds an object, unless no translation reads its kind. Classes are replaced by ours.
func (r *reader) add(o object, at source.Message) error {
	name, _ := o["kind"].(string)
	version, _ := o["apiVersion"].(string)
	i := slices.IndexFunc(translate.Kinds, func(k *kuberoutes.Kind) bool { return k.Name == name })
	if i < 0 {
		r.skip(o, at)
		return nil
	}
	if name == "IngressClass" {
		class, err := decode(ingress.Classes, o)
		if err == nil {
			importer.Put(&r.classes, class.Meta().Name, class.Meta().Annotations)
		}
		return err
	}
	kind := translate.Kinds[i]
	if group, _, _ := strings.Cut(kind.APIVersion, "/"); name == "Ingress" && version != kind.APIVersion {
		return fmt.Errorf("an Ingress must have the apiVersion %s, not %.60q", kind.APIVersion, version)
	} else if version != kind.APIVersion && !strings.HasPrefix(version, group+"/") {
		r.skip(o, at)
		return nil // another product's kind with the same name
	}
	if texts, ok := o["stringData"].(object); ok {
		data, _ := o["data"].(object)
		for key, text := range texts {
			importer.Put(&data, key, any(fmt.Append(nil, text)))
		}
		o["data"] = data
	}
	if kind != kuberoutes.Services {
		delete(o, "status")
	}
	if name == "GatewayClass" {
		class, err := decode(kind, o)
		if err != nil {
			return err
		}
		own, _ := o["spec"].(object)
		if own["parametersRef"] != nil {
			notice := at
			notice.Text = "the parametersRef of this GatewayClass has no effect, also if it asks for an internal load balancer"
			r.result.Notices = append(r.result.Notices, notice)
		}
		o["spec"] = object{"controllerName": controllerFor(class.Meta().Annotations)}
	}
	decoded, err := r.put(kind, o, at)
	if err != nil {
		return err
	}
	class, _ := o["spec"].(object)
	if i, ok := decoded.(*ingress.Ingress); ok {
		metadata := object{"name": i.ClassName(), "annotations": object{ingress.DefaultClass: fmt.Sprint(i.ClassName() == "")}}
		_, err = r.put(ingress.Classes, object{"metadata": metadata, "spec": object{"controller": kuberoutes.Controller}}, at)
	} else if name == "Gateway" {
		classes := translate.Kinds[slices.IndexFunc(translate.Kinds, func(k *kuberoutes.Kind) bool { return k.Name == "GatewayClass" })]
		if r.objects[classes][kuberoutes.Name{Name: fmt.Sprint(class["gatewayClassName"])}] == nil {
			_, err = r.put(classes, object{"metadata": object{"name": class["gatewayClassName"]}, "spec": object{"controllerName": kuberoutes.Controller}}, at)
		}
	}
	return err
}

// shareClassSettings gives our classes the administrator's annotations of those that they replace.
func (r *reader) shareClassSettings() {
	for name, annotations := range r.classes {
		for _, class := range kuberoutes.ByAge[*ingress.Class](r.objects, ingress.Classes) {
			if own := class.Meta(); own.Name == name || own.Name == "" && annotations[ingress.DefaultClass] == "true" {
				class.Spec.Controller = controllerFor(annotations)
				for _, key := range []string{ingress.Allow, ingress.AllowNamespaces, ingress.DefaultCertificate, ingress.Defaults, kuberoutes.ClassService} {
					own.Annotations[key] = annotations[key]
				}
			}
		}
	}
}

func decode(kind *kuberoutes.Kind, o object) (kuberoutes.Object, error) {
	decoded := kind.New()
	data, err := json.Marshal(o)
	if err == nil {
		err = json.Unmarshal(data, decoded)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return nil, fmt.Errorf("%s: the field %s has the wrong type; quote the values of annotations", kind.Name, wrong.Field)
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", kind.Name, err)
	}
	return decoded, nil
}

func (r *reader) put(kind *kuberoutes.Kind, o object, at source.Message) (kuberoutes.Object, error) {
	decoded, err := decode(kind, o)
	if err != nil {
		return nil, err
	}
	if m := decoded.Meta(); !kind.Global {
		m.Namespace = cmp.Or(m.Namespace, "default")
	} else {
		m.Namespace = "" // as the API server does
	}
	r.objects.Put(kind, decoded)
	r.places[kuberoutes.RefOf(kind, decoded)] = at
	return decoded, nil
}

func (r *reader) note(about kuberoutes.Ref, text string) {
	m := r.places[about]
	m.Field, m.Text = about.String(), text
	r.result.Notices = append(r.result.Notices, m)
}

// noteConditions reports the conditions in a status that say that something doesn't work.
func (r *reader) noteConditions(about kuberoutes.Ref, status any) {
	switch v := status.(type) {
	case []any:
		for _, item := range v {
			r.noteConditions(about, item)
		}
	case object:
		if state, ok := v["status"]; ok && (state == "True") == (v["type"] == "Conflicted" || v["type"] == "PartiallyInvalid") {
			r.note(about, fmt.Sprintf("%v is %v: %v: %v", v["type"], state, v["reason"], v["message"]))
		}
		for _, name := range []string{"conditions", "listeners", "parents", "ancestors"} {
			r.noteConditions(about, v[name])
		}
	}
}

// addKey adds a key as an operator's own, without private keys.
func (r *reader) addKey(key kuberoutes.Key) {
	if c, ok := key.Value.(*spec.Certificate); ok && c.Key != "" {
		r.note(key.Owner, "the controller would store its certificate and private key, which are left out here")
		return
	}
	if _, ok := key.Value.(*spec.Listener); ok {
		r.note(key.Owner, "its address is an example: the controller takes one from --kubernetes-addresses")
	}
	if c, ok := key.Value.(*spec.Cluster); ok && c.TLS != nil && c.TLS.Unverified {
		r.note(key.Owner, "the controller would not check the certificates of its backends; only generated keys can do so, and this file checks them")
		verified := *c
		verified.TLS = &spec.TLS{ServerName: c.TLS.ServerName}
		key.Value = &verified
	}
	var fields map[string]json.RawMessage
	_ = json.Unmarshal(spec.Encode(key.Value), &fields) // Encode returns an object
	fields["description"] = fields["managedBy"]         // the reason why a route is closed is in the notices
	delete(fields, "managedBy")
	r.result.Values[key.Key], _ = json.Marshal(fields) // they are valid JSON
}

func generic(value any) (result any) {
	data, _ := json.Marshal(value) // a status is plain data
	_ = json.Unmarshal(data, &result)
	return result
}
