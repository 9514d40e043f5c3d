package openapi

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func TestYAMLKeepsItsMeaning(t *testing.T) {
	for text, want := range map[string]string{
		"[True, FALSE, Null, ~, yes, off, 'true', !!str 1, !!int '2']":   `[true,false,null,null,"yes","off","true","1",2]`,
		"[0x1F, 0o17, 010, 0, +1, -.5, 1., 1.10, 1e3, 1e999]":            `[31,15,10,0,1,-0.5,1,1.10,1e3,1e999]`,
		"[123456789012345678901234567890, 1_000, 0b1, 2020-01-02, .inf]": `[123456789012345678901234567890,"1_000","0b1","2020-01-02",".inf"]`,
		"a: &x [1]\nb: *x\n200: c":                                       `{"200":"c","a":[1],"b":[1]}`,
		"- &a {x: 1, y: 1}\n- {y: 2, <<: [*a, {x: 3, z: 3}]}":            `[{"x":1,"y":1},{"x":1,"y":2,"z":3}]`,
		"# c\n%YAML 1.2\n---\na: b\n---\n":                               `{"a":"b"}`,
		`["a\/", "b\\/", c\/, 'd\\\/']`:                                  `["a/","b\\/","c\\/","d\\\\\\/"]`,
	} {
		value, err := parseYAML([]byte(text))
		if got := string(bytes.TrimSpace(encode(value))); err != nil || got != want {
			t.Errorf("%s\ngot  %s, %v\nwant %s", text, got, err, want)
		}
	}
}

// doubling returns a document that has first 2^levels times.
func doubling(first string, levels int) string {
	text := "openapi: 3.1.0\na0: &a0 " + first
	for i := range levels {
		text += fmt.Sprintf("\na%d: &a%[1]d [*a%d, *a%[2]d]", i+1, i)
	}
	return text
}

func TestInvalidYAML(t *testing.T) {
	long := strings.Repeat("x", 10<<10)
	for text, want := range map[string]string{
		doubling("[]", 40):               "exceeds the limit",
		doubling(long, 12):               "exceeds the limit",
		doubling("{? "+long+" : 1}", 12): "exceeds the limit",
		"a: &a [*a]":                     "its own alias",
		"a: &a {<<: *a}":                 "its own alias",
		"a: 1\na: 2":                     `line 2: the name "a" is repeated`,
		"[a]: 1":                         "must be a text",
		"<<: 1":                          "must have a map",
		"a: 1\n---\nb: 1":                "second YAML document",
	} {
		if _, err := parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %v, want %s", text, err, want)
		}
	}
}

func TestAliasesCountAsValues(t *testing.T) {
	if s, err := newSource([]byte(doubling("1", 10))); err != nil || s.values < 1<<10 {
		t.Errorf("error %v, or too few values", err)
	}
}

func TestYAMLThatTheLibraryRefuses(t *testing.T) {
	for text, want := range map[string]string{`[http://a/b?c=d]`: "http://a/b?c=d", `["\ud83d\ude00"]`: "\U0001F600"} {
		d, err := parse([]byte("openapi: 3.0.0\npaths: {}\nx-a: " + text + "\n"))
		if list := asList(d["x-a"]); err != nil || len(list) != 1 || list[0] != want {
			t.Errorf("%s: got %q, %v", text, list, err)
		}
	}
}
