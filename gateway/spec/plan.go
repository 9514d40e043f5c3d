package spec

import (
	"cmp"
	"encoding"
	"fmt"
	"iter"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// plan contains the rules of a struct type, from the tags of its fields. The fields are in declaration order.
type plan struct {
	fields      []*field
	sorted      []*field            // sorted by name, as in the canonical form
	byName      map[string]spelling // by the name that fold returns
	withNames   []*field            // those that have nameKinds
	bare        *field              // the field that is set by a single value instead of fields; nil if there is none
	annotations []int               // index of the field for annotations (x-*); nil if there is none
}

// field is a field of a struct, with the rules for its value.
type field struct {
	name       string
	index      []int
	typ        reflect.Type
	doc        string
	missing    string // description of the default
	required   bool
	verbatim   bool // ${name} is not an environment variable in this field
	enum       []string
	bounds     bounds
	since      since
	access     accessTag
	owner      NameKind
	nameKinds  []NameKind // of the field itself, and of all fields below it
	credential string     // the value of the tag credential, which marks a field with a secret; otherwise ""
}

// spelling is a name of a field. For an integer alias such as timeoutMs, unit is the unit of the integer. It is
// 0 for the field's own name.
type spelling struct {
	*field
	unit time.Duration
}

// Suffixes of the integer aliases of durations.
const (
	millis  = "Ms"
	seconds = "Seconds"
)

// fold normalizes the spelling of a name: pathRemovePrefix, PathRemovePrefix and path_remove_prefix are equal.
func fold(name string) string {
	return strings.ToLower(strings.ReplaceAll(name, "_", ""))
}

// plans contains the plan of every struct type used in values. It is immutable.
var plans = makePlans()

type planSet map[reflect.Type]*plan

func makePlans() planSet {
	all := planSet{}
	for _, k := range kinds {
		addPlans(all, reflect.TypeOf(k.shape))
	}
	for _, s := range sections {
		addPlans(all, reflect.TypeOf(s.shape))
	}
	addPlans(all, reflect.TypeFor[Node]())
	addPlans(all, reflect.TypeFor[Listeners]())
	addPlans(all, reflect.TypeFor[CertificateFiles]())
	addPlans(all, reflect.TypeFor[Meta]())
	return all
}

func addPlans(all planSet, t reflect.Type) {
	switch {
	case t == nil || isText(t):
	case t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map:
		addPlans(all, t.Elem())
	case t.Kind() == reflect.Struct && all[t] == nil:
		p := newPlan(t)
		all[t] = p
		for _, f := range p.fields {
			addPlans(all, f.typ)
			p.indexNames(f, all)
		}
	}
}

func newPlan(t reflect.Type) *plan {
	p := &plan{byName: map[string]spelling{}}
	for _, sf := range reflect.VisibleFields(t) {
		if sf.Name == "Annotations" {
			p.annotations = sf.Index
		}
		if tag := sf.Tag.Get("json"); tag != "" && tag != "-" {
			p.add(newField(sf), sf.Tag.Get("bare") == "true")
		}
	}
	p.sorted = slices.SortedFunc(slices.Values(p.fields), func(a, b *field) int { return cmp.Compare(a.name, b.name) })
	return p
}

func (p *plan) add(f *field, bare bool) {
	p.fields = append(p.fields, f)
	p.byName[fold(f.name)] = spelling{field: f}
	if bare {
		p.bare = f
	}
	if isDuration(f.typ) {
		p.byName[fold(f.name+millis)] = spelling{f, time.Millisecond}
		p.byName[fold(f.name+seconds)] = spelling{f, time.Second}
	}
}

func (p *plan) names() iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, f := range p.fields {
			if !yield(f.name) || isDuration(f.typ) && !(yield(f.name+millis) && yield(f.name+seconds)) {
				return
			}
		}
	}
}

func newField(sf reflect.StructField) *field {
	name, _, _ := strings.Cut(sf.Tag.Get("json"), ",")
	f := &field{
		name:       name,
		index:      sf.Index,
		typ:        sf.Type,
		doc:        sf.Tag.Get("doc"),
		missing:    sf.Tag.Get("default"),
		required:   sf.Tag.Get("required") == "true",
		verbatim:   sf.Tag.Get("verbatim") == "true",
		bounds:     parseBounds(sf.Tag.Get("range")),
		since:      parseSince(sf.Tag.Get("since")),
		access:     parseAccess(sf.Tag.Get("access")),
		owner:      parseOwner(sf.Tag.Get("owner")),
		credential: sf.Tag.Get("credential"),
	}
	if enum := sf.Tag.Get("enum"); enum != "" {
		f.enum = strings.Split(enum, "|")
	}
	return f
}

// bounds are the limits of a number, a size, or a duration in nanoseconds. min or max is "" if there is no such
// limit.
type bounds struct {
	min, max           string
	minValue, maxValue float64
}

func parseBounds(tag string) (b bounds) {
	if tag == "" {
		return b
	}
	b.min, b.max, _ = strings.Cut(tag, "..")
	b.minValue, b.maxValue = bound(b.min), bound(b.max)
	return b
}

// bound parses 5, 0.5, 10ms or 1KiB. "" is 0.
func bound(s string) float64 {
	if d, err := time.ParseDuration(s); err == nil {
		return float64(d)
	}
	if n, err := strconv.ParseFloat(s, 64); err == nil || s == "" {
		return n
	}
	var size Size
	if err := size.UnmarshalText([]byte(s)); err != nil {
		panic(fmt.Sprintf("spec: tag range: %q is not a number, a duration or a size", s))
	}
	return float64(size)
}

// problem returns the error text for a number outside of the bounds, or "".
func (b bounds) problem(n float64) string {
	low, high := b.min != "" && n < b.minValue, b.max != "" && n > b.maxValue
	switch {
	case !low && !high:
		return ""
	case b.min == b.max:
		return "must be " + b.min
	case b.max == "":
		return "must be at least " + b.min
	case b.min == "":
		return "must be at most " + b.max
	default:
		return fmt.Sprintf("must be from %s to %s", b.min, b.max)
	}
}

var (
	textType     = reflect.TypeFor[encoding.TextUnmarshaler]()
	durationType = reflect.TypeFor[Duration]()
)

// textTypes caches the results of isText, which the decoder needs for every value.
var textTypes sync.Map

func isText(t reflect.Type) bool {
	is, known := textTypes.Load(t)
	if !known {
		is = t.Kind() != reflect.Pointer && reflect.PointerTo(t).Implements(textType)
		textTypes.Store(t, is)
	}
	return is.(bool)
}

func isDuration(t reflect.Type) bool {
	return t == durationType || t.Kind() == reflect.Pointer && t.Elem() == durationType
}
