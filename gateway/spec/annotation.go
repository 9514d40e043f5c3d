package spec

import (
	"encoding/json"
	"fmt"
	"reflect"

	"grapevine/gateway/spec/syntax"
)

// annotation stores a field x-*, which has no schema.
func (d *decoder) annotation(e syntax.Entry, v reflect.Value, path string) {
	raw, problem := rawOf(e.Value)
	name := reflect.ValueOf(e.Name)
	switch {
	case problem != "":
		d.faultName(e, path, "%q: %s", syntax.Shorten(e.Name), problem)
		return
	case v.IsNil():
		v.Set(reflect.ValueOf(map[string]json.RawMessage{}))
	case v.MapIndex(name).IsValid():
		d.faultName(e, path, "%q is given twice", syntax.Shorten(e.Name))
		return
	}
	v.SetMapIndex(name, reflect.ValueOf(raw))
}

// rawOf returns the canonical JSON of a value without a schema.
func rawOf(t *syntax.Tree) (raw json.RawMessage, problem string) {
	value, problem := anyOf(t)
	if problem != "" {
		return nil, problem
	}
	return Encode(value), ""
}

func anyOf(t *syntax.Tree) (value any, problem string) {
	switch t.Kind {
	case syntax.Null:
		return nil, ""
	case syntax.Boolean:
		return t.Text == "true", ""
	case syntax.Number:
		return json.Number(t.Text), ""
	case syntax.Plain:
		if t.IsFilled() && t.Items[0].Kind == syntax.Quoted {
			return t.Text, ""
		}
		return guess(t.Text), ""
	case syntax.Dict:
		return fieldsOfTree(t)
	case syntax.List:
		return array(t.Items)
	case syntax.Series:
		return wordsOf(t)
	default:
		return t.Text, ""
	}
}

// guess converts a plain YAML scalar without a schema.
func guess(text string) any {
	switch {
	case text == "true" || text == "false":
		return text == "true"
	case isJSONNumber(text):
		return json.Number(text)
	default:
		return text
	}
}

func fieldsOfTree(t *syntax.Tree) (any, string) {
	object := map[string]any{}
	for _, e := range t.Entries {
		if _, ok := object[e.Name]; ok {
			return nil, fmt.Sprintf("%q is given twice", syntax.Shorten(e.Name))
		}
		value, problem := anyOf(e.Value)
		if problem != "" {
			return nil, problem
		}
		object[e.Name] = value
	}
	return object, ""
}

func array(items []*syntax.Tree) (any, string) {
	values := make([]any, 0, len(items))
	for _, item := range items {
		value, problem := anyOf(item)
		if problem != "" {
			return nil, problem
		}
		values = append(values, value)
	}
	return values, ""
}

// wordsOf returns the values of a shorthand field without a schema, which are strings.
func wordsOf(t *syntax.Tree) (any, string) {
	if last := t.Items[len(t.Items)-1]; last.Unnamed {
		return nil, nameless(last)
	}
	var texts []any
	for _, item := range flatten(t.Items) {
		texts = append(texts, item.Text)
	}
	if len(t.Items) == 1 && t.Items[0].Kind != syntax.List {
		return texts[0], ""
	}
	return texts, ""
}
