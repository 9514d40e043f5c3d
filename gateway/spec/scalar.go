package spec

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// text decodes a value whose type has its own syntax. Only numeric types accept a number without quotes.
func (d *decoder) text(n *syntax.Tree, v reflect.Value, path string, f *field) {
	if isHash(v.Type()) || f != nil && f.credential != "" {
		defer d.hideValues(len(d.faults))
		if n.Text == hiddenCredential {
			d.fault(n, path, "was hidden from a token that may only read: read the value with a token that may write it, or change single fields with --merge")
			return
		}
	}
	isNumber := n.Kind == syntax.Number && v.CanInt()
	if !isNumber && n.Kind != syntax.Quoted && n.Kind != syntax.Plain {
		d.fault(n, path, "expected text%s", notKind(n.Kind))
		return
	}
	text := n.Text
	if v.CanInt() {
		text = withoutZeros(text)
	}
	if err := v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text)); err != nil {
		if v.Type() == reflect.TypeFor[SecretRef]() || v.Type() == reflect.TypeFor[WebhookURL]() {
			d.faults = append(d.faults, d.note(n.At, path, "", err.Error()))
			return
		}
		d.fault(n, path, "%v", err)
		return
	}
	if v.CanInt() {
		d.within(n, float64(v.Int()), path, f)
	}
}

func notKind(k syntax.Kind) string {
	if k == syntax.Number || k == syntax.Boolean {
		return ": put it in quotes"
	}
	return fmt.Sprintf(", not %s", k)
}

func (d *decoder) within(n *syntax.Tree, value float64, path string, f *field) {
	if problem := f.bounds.problem(value); problem != "" {
		d.fault(n, path, "%s", problem)
	}
}

func (d *decoder) scalar(n *syntax.Tree, v reflect.Value, path string, f *field) {
	switch v.Kind() {
	case reflect.String:
		d.string(n, v, path, f)
	case reflect.Bool:
		d.bool(n, v, path)
	case reflect.Int, reflect.Int64:
		d.int(n, v, path, f)
	case reflect.Float64:
		d.float(n, v, path, f)
	default:
		panic(fmt.Sprintf("spec: no decoding for a field of type %s", v.Type()))
	}
}

func (d *decoder) string(n *syntax.Tree, v reflect.Value, path string, f *field) {
	switch {
	case n.Kind != syntax.Quoted && n.Kind != syntax.Plain:
		d.fault(n, path, "expected text%s", notKind(n.Kind))
	case n.Text == "" && f.required:
		d.fault(n, path, "must not be empty")
	case f.enum == nil:
		v.SetString(n.Text)
	default:
		d.enum(n, v, path, f)
	}
}

func (d *decoder) enum(n *syntax.Tree, v reflect.Value, path string, f *field) {
	for _, value := range f.enum {
		if fold(n.Text) == fold(value) {
			v.SetString(value)
			return
		}
	}
	if n.Text != "" {
		d.fault(n, path, "must be one of %s%s", strings.Join(f.enum, ", "), DidYouMean(n.Text, slices.Values(f.enum)))
	}
}

// bool reads a boolean as YAML writes it, in lower or upper case, or in quotes as .NET
// does. This is unambiguous, because the field accepts nothing but a boolean.
func (d *decoder) bool(n *syntax.Tree, v reflect.Value, path string) {
	on, ok := parseSwitch(n.Text)
	if !ok {
		d.fault(n, path, "must be true or false, on or off")
		return
	}
	v.SetBool(on)
}

func parseSwitch(text string) (on, ok bool) {
	switch strings.ToLower(text) {
	case "true", "on", "yes":
		return true, true
	case "false", "off", "no":
		return false, true
	}
	return false, false
}

func (d *decoder) int(n *syntax.Tree, v reflect.Value, path string, f *field) {
	if !d.isNumber(n, path, "a whole number") {
		return
	}
	count, err := strconv.ParseInt(withoutZeros(n.Text), 10, 64)
	switch {
	case err != nil && strings.ContainsAny(n.Text, ".eE"):
		d.fault(n, path, "must be a whole number, written in digits")
	case err != nil:
		d.fault(n, path, "is out of range")
	default:
		v.SetInt(count)
		d.within(n, float64(count), path, f)
	}
}

func (d *decoder) float(n *syntax.Tree, v reflect.Value, path string, f *field) {
	if !d.isNumber(n, path, "a number") {
		return
	}
	value, err := strconv.ParseFloat(n.Text, 64)
	if err != nil {
		d.fault(n, path, "is out of range")
		return
	}
	v.SetFloat(value)
	d.within(n, value, path, f)
}

// isNumber reports whether a value is a number in JSON's syntax: no hex, no underscores, no infinity. It may be
// in quotes, as in the settings of .NET.
func (d *decoder) isNumber(n *syntax.Tree, path, what string) bool {
	if isJSONNumber(n.Text) {
		return true
	}
	d.fault(n, path, "must be %s", what)
	return false
}

// withoutZeros removes the fraction from numbers such as 20.0, because some programs write whole numbers like
// this.
func withoutZeros(number string) string {
	whole, fraction, found := strings.Cut(number, ".")
	if !found || fraction == "" || strings.Trim(fraction, "0") != "" {
		return number
	}
	return whole
}

func isJSONNumber(s string) bool {
	return s != "" && (s[0] == '-' || s[0] >= '0' && s[0] <= '9') && json.Valid([]byte(s))
}
