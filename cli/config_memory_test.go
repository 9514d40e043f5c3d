package cli

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"grapevine/cli/internal/importer/kubeimport"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

func TestShortValuesAreRefusedUnderACapOnMemory(t *testing.T) {
	testutil.Extended(t)
	const size, most = 3 << 20, 192 << 20
	readers := map[string]func(spec.Input) error{
		"configuration": func(in spec.Input) error { _, err := spec.ParseFiles(in); return err },
		"traefik":       func(in spec.Input) error { _, err := convertAs("traefik", in); return err },
		"kubernetes":    func(in spec.Input) error { _, err := kubeimport.Convert([]spec.Input{in}, false); return err },
	}
	for _, c := range []struct{ name, start, item, end, only, want string }{
		{name: "flow.yaml", start: "routes: [", item: "a,", end: "]"},
		{name: "pairs.yaml", start: "routes: [", item: "a: 123, ", end: "]"},
		{name: "block.yaml", start: "routes:\n", item: "- a\n"},
		{name: "words.yaml", start: "routes: ", item: "a\n"},
		{name: "deep.yaml", start: "routes: ", item: "["},
		{name: "documents.yaml", item: "---\n"},
		{name: "anchors.yaml", start: "routes: ", item: "&"},
		{name: "aliases.yaml", start: "routes: [&a a", item: ",*a", end: "]"},
		{name: "list.json", start: `{"routes":[`, item: "1,", end: "1]}"},
		{name: "keys.toml", item: "[[a.b.c.d.e.f.g.h]]\n", only: "traefik"},
		{name: "after-text.toml", start: "x = '''\"''''\n", item: "[[a.b.c.d.e.f.g.h]]\n", only: "traefik"},
		{name: "names.yaml", start: strings.Repeat("a: 1\n", 2000), item: "\n", only: "kubernetes", want: `line 2: the name "a" is repeated`},
	} {
		input := spec.Input{Name: c.name, Data: []byte(c.start + strings.Repeat(c.item, size/len(c.item)) + c.end)}
		for name, read := range readers {
			if c.only != "" && c.only != name {
				continue
			}
			t.Run(c.name+"/"+name, func(t *testing.T) {
				var err error
				if took := testutil.Allocated(func() { err = read(input) }); took > most {
					t.Errorf("it has allocated %d MiB", took>>20)
				}
				testutil.Contains(t, fmt.Sprint(err), c.name, cmp.Or(c.want, "too many short values"))
			})
		}
	}
}

func TestDotsInTheStringsOfTOMLAreNotValues(t *testing.T) {
	t.Parallel()
	ranges := strings.Repeat(`"10.1.2.3/32", '10.1.2.4/32', `, 125)
	var file []byte
	for i := range 600 {
		file = fmt.Appendf(file, "[http.middlewares.m%d.ipAllowList]\nsourceRange = [%s]\n", i, ranges)
	}
	if _, err := new(source.Reader).Read([]spec.Input{{Name: "lists.toml", Data: file}}); err != nil {
		t.Error(err)
	}
}
