package spec

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"unicode/utf8"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/userinput"
)

// Maximum sizes of values, in bytes.
const (
	MaxValue          = syntax.MaxValue // of an operator's key
	MaxEphemeralValue = 4 << 10         // of an ephemeral key, which is spread by gossip
)

// Form is the format of a value.
type Form int

const (
	// FormAuto detects the format with DetectForm.
	FormAuto Form = iota
	FormJSON
	// FormYAML accepts JSON too, and shorthand if the document is a single plain line.
	FormYAML
	FormShorthand
)

// Decoded is a decoded value.
type Decoded struct {
	Key     string  // canonical
	Value   any     // *Route, *Cluster, *Maintenance, *Instance, *Tenant or a section such as *Timeouts; nil for a free key
	JSON    []byte  // canonical; for a free key the original bytes
	Notices []Fault // remarks on valid but surprising values
	// BreakersOff has a further notice for a cluster with circuitBreaker: off. It applies if Defaults.HasBreaker.
	BreakersOff []Fault
}

// Decode strictly decodes and checks the value of a key. The error is Faults. In that case Decoded contains the
// Key and Value as far as they could be decoded.
func Decode(key string, data []byte, form Form) (Decoded, error) {
	return decode(&decoder{}, key, data, form)
}

// DecodeStored decodes a value that was stored earlier, maybe by an older version. If that version accepted
// something that Decode refuses, the result is a notice, not an error.
func DecodeStored(key string, data []byte) (Decoded, error) {
	buffer := syntax.TreeBuffers.Get().(*syntax.TreeBuffer)
	defer buffer.Release()
	return decode(&decoder{stored: true, buffer: buffer}, key, data, FormJSON)
}

func decode(d *decoder, key string, data []byte, form Form) (Decoded, error) {
	canonical, shape, fault := lookUp(key)
	if fault == nil {
		fault = d.tooLarge(canonical, data)
	}
	if fault == nil && shape == nil {
		fault = tooDeep(canonical, data)
	}
	if fault != nil {
		return Decoded{Key: canonical}, Faults{*fault}
	}
	if shape == nil {
		return Decoded{Key: canonical, JSON: data, Notices: freeNotice(canonical)}, nil
	}
	d.key, d.confidential = canonical, isConfidential(shape, data)
	t, given := confidentialText(syntax.Source{}, shape, data, form)
	if !given {
		var faults Faults
		if t, faults = parseAs((syntax.Source{}), data, form, d.buffer); faults != nil {
			return Decoded{Key: canonical}, d.redact(faults.withKey(canonical))
		}
	} else if notice := literalNotice(t.Text); notice != "" {
		d.notices = append(d.notices, d.note(t.At, "value", "", notice))
	}
	if d.base != nil {
		stored, faults := parsed((syntax.Source{}).JSON(d.base))
		if faults != nil {
			return Decoded{Key: canonical}, d.redact(faults.withKey(canonical))
		}
		t = mergeTrees(stored, t, reflect.TypeOf(shape))
	}
	if fault := wholeFile(t, shape); fault != nil && !d.confidential {
		return Decoded{Key: canonical}, Faults{*fault}.withKey(canonical)
	}
	d.foldNotice(key, t.At)
	readable := Decoded{Key: canonical, Value: d.shape(t, shape)}
	if faults := inOrder(d.malformed); faults != nil {
		return readable, faults
	}
	if faults := inOrder(d.faults); faults != nil {
		return readable, faults
	}
	return d.complete(readable)
}

// redact replaces the text of faults that may quote a confidential input.
func (d *decoder) redact(faults Faults) Faults {
	if d.confidential {
		for i := range faults {
			faults[i].Value, faults[i].Problem = "", "is not valid JSON or YAML"
			if line := faults[i].Line; line > 0 {
				faults[i].Problem += fmt.Sprint(" in line ", line)
			}
		}
	}
	return faults
}

// wholeFile returns a fault if t looks like a configuration file, which contains the values of several keys.
func wholeFile(t *syntax.Tree, shape any) *Fault {
	for _, e := range t.Entries {
		if e.Value.Kind != syntax.Dict {
			continue
		}
		_, known := plans[reflect.TypeOf(shape)].byName[fold(e.Name)]
		if !known && containsFolded(fileSections, e.Name) {
			fault := faultAt(e.At, "%s is a section of a configuration file: give only the value of one key", e.Name)
			return &fault
		}
	}
	return nil
}

// complete adds the canonical form, which may be longer than the original.
func (d *decoder) complete(v Decoded) (Decoded, error) {
	v.JSON, v.Notices = Encode(v.Value), inOrder(d.notices)
	v.BreakersOff = inOrder(d.breakersOff)
	if fault := d.tooLarge(v.Key, v.JSON); fault != nil {
		return v, Faults{*fault}
	}
	return v, nil
}

func (d *decoder) tooLarge(key string, data []byte) *Fault {
	most := MaxValue
	if Ephemeral(key) && !d.announcement {
		most = MaxEphemeralValue
	}
	if len(data) <= most {
		return nil
	}
	fault := faultAt(syntax.Position{Line: 1, Column: 1}, "value of %d bytes is larger than %d", len(data), most)
	fault.Key = key
	return &fault
}

// foldNotice adds a notice if an id was not written in lower case.
func (d *decoder) foldNotice(written string, at syntax.Position) {
	if written != d.key {
		d.notices = append(d.notices, d.note(at, "", "", fmt.Sprintf("%s is converted to lower case", written)))
	}
}

// shape decodes a tree into a new value of example's type.
func (d *decoder) shape(t *syntax.Tree, example any) any {
	v := reflect.New(reflect.TypeOf(example))
	if t.Kind == syntax.Null {
		d.fault(t, "", "is empty")
	}
	d.value(t, v.Elem(), "", &field{})
	return v.Interface()
}

// withKey sets the key of faults that have none, because they were found before the key was known.
func (fs Faults) withKey(key string) Faults {
	for i := range fs {
		fs[i].Key = cmp.Or(fs[i].Key, key)
	}
	return fs
}

func parseAs(s syntax.Source, data []byte, form Form, buffer *syntax.TreeBuffer) (*syntax.Tree, Faults) {
	data = userinput.AsUTF8(data)
	if !utf8.Valid(data) {
		at := (&syntax.Cursor{Position: syntax.Position{Source: s, Line: 1, Column: 1}}).Seek(data, invalidUTF8(data))
		return nil, Faults{faultAt(at, "%v", errNotUTF8)}
	}
	if len(bytes.TrimSpace(data)) == 0 {
		return &syntax.Tree{Kind: syntax.Null, At: syntax.Position{Source: s, Line: 1, Column: 1}}, nil
	}
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("```")) {
		return nil, Faults{faultAt(syntax.Position{Source: s, Line: 1, Column: 1}, "begins with ```, which is Markdown: remove that line and the last one")}
	}
	if form == FormAuto {
		form = DetectForm(data)
	}
	switch form {
	case FormJSON:
		return parsed(s.JSONInto(buffer, data))
	case FormYAML:
		return parseAnyYAML(s, data)
	default:
		return parsed(s.Shorthand(data))
	}
}

// flowField matches text that begins with a field in YAML's flow style. JSON would have the field's name in quotes.
var flowField = regexp.MustCompile(`^[\[\s]*{\s*[\w.-]+:\s`)

// DetectForm returns the format of a command-line argument. Text that begins with { [ or " is JSON, unless it is in YAML's
// flow style. Other text is shorthand if it is one line, else YAML.
func DetectForm(data []byte) Form {
	text := bytes.TrimSpace(data)
	isBracketed := len(text) > 0 && bytes.IndexByte([]byte(`{["`), text[0]) >= 0
	switch {
	case isBracketed && !flowField.Match(text):
		return FormJSON
	case isBracketed || bytes.IndexByte(text, '\n') >= 0:
		return FormYAML
	}
	return FormShorthand
}

func invalidUTF8(data []byte) int {
	for i := 0; i < len(data); {
		r, size := utf8.DecodeRune(data[i:])
		if r == utf8.RuneError && size <= 1 {
			return i
		}
		i += size
	}
	return -1
}

// parseAnyYAML parses YAML, and also JSON and single-line shorthand.
func parseAnyYAML(s syntax.Source, data []byte) (*syntax.Tree, Faults) {
	if text := bytes.TrimSpace(data); bytes.IndexByte([]byte(`{["/`), text[0]) >= 0 && json.Valid(syntax.StrictJSON(data)) {
		return parsed(s.JSON(data))
	}
	t, faults := parsed(s.YAML(data))
	if faults == nil && t.Kind == syntax.Plain && bytes.IndexByte(bytes.TrimSpace(data), '\n') < 0 {
		return parsed(s.Shorthand(data))
	}
	return t, faults
}
