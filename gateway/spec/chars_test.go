package spec

import (
	"bytes"
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"grapevine/gateway/spec/syntax"
)

func FuzzNamesMatchTheirPatterns(f *testing.F) {
	checks := map[*regexp.Regexp]func(string) bool{
		regexp.MustCompile(idPattern):                                 isID,
		regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$`): isLabel,
		regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_-]{0,63}$`):          isParameterName,
		regexp.MustCompile(`(^|\.)(0x[0-9a-f]*|[0-9]+)$`):             endsInNumber,
	}
	long := strings.Repeat("a", 63)
	for _, s := range []string{"", "A", "-a", "a-", "_", "a.", "a.1", "1a", "0x", "a.0xf", "0xg", "é", "a\n", long, long + "a", long + "aa"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		for pattern, check := range checks {
			if check(s) != pattern.MatchString(s) {
				t.Errorf("%q: got %t for %s", s, check(s), pattern)
			}
		}
	})
}

func FuzzJSONAgreesWithTheStandardLibrary(f *testing.F) {
	for _, s := range []string{` {"a" : [1.5e3,true , null,{ },[]],"b\"\\":"]\u00e9\ud83d\ude00"} `, `-0`, `false`, `""`, strings.Repeat(`["[",`, 40) + "1" + strings.Repeat("]", 40)} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		read, faults := parsed(syntax.Source{}.JSON(data))
		if faults != nil || !json.Valid(data) || !utf8.Valid(data) {
			return
		}
		var want any
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.UseNumber()
		err := decoder.Decode(&want)
		if got, problem := anyOf(read); problem == "" && (err != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("got %#v, want %#v, %v", got, want, err)
		}
	})
}
