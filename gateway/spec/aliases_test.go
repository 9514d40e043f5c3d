package spec

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/testing/testseed"
)

// aliasWriter writes random YAML with anchors, aliases and merge keys.
type aliasWriter struct {
	t         *rapid.T
	all, maps []string
	count     int
}

func (w *aliasWriter) pick(texts ...string) string { return rapid.SampledFrom(texts).Draw(w.t, "") }

func (w *aliasWriter) value(indent string, flow bool) string {
	kind := w.pick("map", "list", "alias", "text")
	if kind == "alias" && w.all != nil {
		return "*" + w.pick(w.all...)
	}
	text := w.pick("a", "two words", `"*quoted"`, "'<<'", "12", "true", "http://a:80", "/a/b")
	if !flow {
		text = w.pick(text, text, "", "|\n"+indent+"line", "a*b&c", "${A}")
	}
	if len(indent) > 6 {
		kind = "text"
	}
	if kind == "map" || kind == "list" {
		text = w.collection(kind, indent, flow || w.pick("flow", "block") == "flow")
	}
	if w.pick("anchor", "none") == "none" {
		return text
	}
	w.count++
	name := fmt.Sprint(w.pick("a", "with-dash", "", "A_"), w.count)
	w.all = append(w.all, name)
	if kind == "map" {
		w.maps = append(w.maps, name)
	}
	return "&" + name + " " + text
}

func (w *aliasWriter) collection(kind, indent string, flow bool) string {
	var parts []string
	for _, name := range rapid.Permutation([]string{"<<", "a", "b", "c"}).Draw(w.t, "")[:3] {
		switch {
		case kind == "list":
			parts = append(parts, w.value(indent+"  ", flow))
		case name != "<<":
			parts = append(parts, name+": "+w.value(indent+"  ", flow))
		case w.maps != nil:
			first, second := "*"+w.pick(w.maps...), "*"+w.pick(w.maps...)
			value := w.pick(first, "["+first+", "+second+"]", "[ "+first+","+second+" ]", "{a: inline}")
			if !flow {
				value = w.pick(value, value+" # why", "\n"+indent+"  - "+first+"\n"+indent+"  - "+second, "\n"+indent+"  a: below")
			}
			parts = append(parts, "<<: "+value)
		}
	}
	switch {
	case flow && kind == "list":
		return "[" + strings.Join(parts, ", ") + "]"
	case flow:
		return "{" + strings.Join(parts, ", ") + "}"
	case kind == "list":
		indent += "- "
	}
	return w.pick("", "# why") + "\n" + indent + strings.Join(parts, "\n"+indent)
}

func TestAliasesMeanWhatTheyMeanInCompose(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		w := &aliasWriter{t: t}
		text := strings.ReplaceAll(w.collection("map", "", false)+"\n", " \n", w.pick("\n", " \n"))
		var want any
		if err := yaml.Unmarshal([]byte(text), &want); err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		tree, faults := syntax.Source{File: "a.yaml"}.YAML([]byte(text))
		if faults == nil {
			faults = (&syntax.Budget{Values: 1e6, Bytes: 1e8}).Expand(tree)
		}
		if faults != nil {
			t.Fatalf("%v\n%s", faults, text)
		}
		got, _ := anyOf(tree)
		a, _ := json.Marshal(got)
		b, _ := json.Marshal(want)
		if string(a) != string(b) {
			t.Fatalf("got %s, want %s\n%s", a, b, text)
		}
	})
}

func TestSharedSettings(t *testing.T) {
	t.Setenv("NAME", "shop")
	file, err := ParseFiles(Input{"a.yaml", []byte(`x-unused: ${NOT_SET}
x-staff: &staff
  description: &name ${NAME}
  ipAllowList: [10.0.0.0/8]
  timeout: 5s
  cluster: c
routes:
  a: {<<: *staff, path: /a, timeout: 9s, x-note: *name}
  b:
    ipAllowList: [192.0.2.0/24]
    <<: *staff
    path: /b
  c: {<<: *staff, path: /c, ipAllowList: [10.0.0.0/8]}
`)})
	if err != nil {
		t.Fatal(err)
	}
	late := file.Locate(file.Locate(Fault{Key: "gateway/routes/b", Field: "cluster", Problem: "is unknown"}))
	for got, want := range map[string]string{
		string(Encode(file.Routes["a"])): `{"cluster":"c","description":"shop","ipAllowList":["10.0.0.0/8"],"path":"/a","timeout":"9s","x-note":"${NAME}"}`,
		file.Notices.Error():             "a.yaml:10:5: gateway/routes/b: ipAllowList: overrides the whole merged value of line 4, which affects access: repeat here what must still apply",
		late.Error():                     `a.yaml:6:12: gateway/routes/b: cluster "c": is unknown (through the alias in line 11)`,
	} {
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestFaultsOfAliases(t *testing.T) {
	chain := func(first string, width, length int) string {
		text := "x-0: &a0 " + first + "\n"
		for i := range length {
			text += fmt.Sprintf("x-%d: &a%[1]d [%s]\n", i+1, strings.Repeat(fmt.Sprintf("*a%d, ", i), width))
		}
		return text
	}
	for text, want := range map[string]string{
		chain("a", 10, 20):                      "exceed a limit",
		chain(strings.Repeat("a", 1e4), 100, 2): "exceed a limit",
		chain("a", 1, 40):                       "exceed a limit",
		"x-a: &a [*a]\n":                        `has the anchor "a"`,
		"x-a: [*.example.com]\n":                "in quotes",
		"x-a: [*]\n":                            "in quotes",
		"x-a: *\nx-b: 1\n":                      "in quotes",
		"x-a: &a\ttrue\n":                       "not a tab",
		"node: {a<<: {}}\n":                     `unknown field "a<<"`,
		"x-a: &":                                "in quotes",
		"x-a: &a &b 1\n":                        "must be followed by a value",
		"x-a:\n- &a b: 1\n":                     "must be followed by a value",
		"x-a: &a 1\nx-b: {<<: *a}\n":            "a.yaml:1:9: << needs fields, not text (through the alias in line 2)",
		"x-a: &a {}\nx-b: {<<: *a, <<: *a}\n":   "<< is given twice",
		"node: {<<: {name: a, name: b}}\n":      `"name" is given twice`,
		"node: {'<<': {name: a}}\n":             `unknown field "<<"`,
		"x-a: &a {zzz: 1}\nnode: *a\n":          `a.yaml:1:10: node: unknown field "zzz"; see agent config fields file (through the alias in line 2)`,
	} {
		if _, err := ParseFiles(Input{"a.yaml", []byte(text)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80q: got %v, want %s", text, err, want)
		}
	}
}
