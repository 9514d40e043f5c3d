package spec

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// The sections of appsettings.json that protect a Blazor application. They become parts of config.edge, but yield to
// what any file says about it, because earlier releases accepted such files.
const (
	uiRateSection  = "UiRateLimiting"
	circuitSection = "BlazorCircuitLimits"
)

// defaultCircuits is MaxActiveCircuits if circuitSection doesn't set it.
const defaultCircuits = 200

func uiConversions(above string) []move {
	return []move{
		{from: above + uiRateSection, convert: (*fileReader).uiRateOptions, late: true},
		{from: above + circuitSection, convert: (*fileReader).circuitOptions, late: true},
	}
}

// postponed is a section that waits for convertLate.
type postponed struct {
	move  int // the index in moves
	entry syntax.Entry
	// lenient is set where earlier releases ignored the section, whatever it contained.
	lenient bool
}

func (r *fileReader) postpone(t *syntax.Tree, move int, settings bool) {
	path := strings.Split(moves[move].from, ".")
	if e, ok := takeOut(t, path); ok {
		r.postponed = append(r.postponed, postponed{move: move, entry: e, lenient: settings && len(path) == 1})
	}
}

// convertLate converts the postponed sections into the section config of all files.
func (r *fileReader) convertLate() {
	if len(r.postponed) == 0 {
		return
	}
	all := &syntax.Tree{Kind: syntax.Dict}
	if config := r.sections["config"]; config != nil {
		all.Entries = []syntax.Entry{{Name: "config", At: config.At, Value: config}}
	}
	slices.SortStableFunc(r.postponed, func(a, b postponed) int { return cmp.Compare(a.move, b.move) })
	for _, p := range r.postponed {
		if !p.lenient || r.isConvertible(p) {
			r.apply(moves[p.move], all, p.entry)
		}
	}
	if config := findIn(all, "config"); config != all {
		r.sections["config"] = config
		r.file.sections["config"] = true
	}
}

// isConvertible tries the conversion of a section, and adds a notice for each of its faults.
func (r *fileReader) isConvertible(p postponed) bool {
	trial := &fileReader{variables: r.variables, file: &File{}}
	converted := &syntax.Tree{Kind: syntax.Dict}
	trial.apply(moves[p.move], converted, p.entry)
	if edge := edgeIn(converted); edge != nil {
		trial.value(moves[p.move].from, edge, reflect.ValueOf(&Edge{}).Elem())
	}
	for _, f := range trial.faults {
		f.Problem += "; the section is ignored, so it limits nothing"
		r.notices = append(r.notices, f)
	}
	return len(trial.faults) == 0
}

// edgeIn returns config.edge of a file, or nil.
func edgeIn(root *syntax.Tree) *syntax.Tree {
	config := findIn(root, "config")
	if edge := findIn(config, "edge"); config != root && edge != config {
		return edge
	}
	return nil
}

func isDisabled(section *syntax.Tree) bool {
	return strings.EqualFold(fieldText(section, "enabled"), "false")
}

// uiRateOptions converts uiRateSection. Its defaults come from the profile ui.
func (r *fileReader) uiRateOptions(root *syntax.Tree, section string, from syntax.Entry) {
	switch {
	case isDisabled(from.Value) && strings.HasSuffix(r.clientLimit.Name, uiRateSection):
		r.notice(from.At, section, "doesn't disable the limits that an earlier file has set: remove the section there")
	case isDisabled(from.Value): // a disabled config.edge would also disable the limit of circuits
	case edgeIn(root) != nil:
		r.notice(from.At, section, "is ignored, because "+rateSection+", config.edge or an earlier file sets the same limits: remove one of them")
	default:
		r.edgeOptions(root, section, from, "ui")
	}
}

// circuitOptions converts circuitSection. A circuit is a WebSocket, and so a long-lived connection.
func (r *fileReader) circuitOptions(root *syntax.Tree, section string, from syntax.Entry) {
	if edge := edgeIn(root); edge != nil && (edge.Kind != syntax.Dict || isDisabled(edge) || findIn(edge, "maxLongLived") != edge) {
		r.notice(from.At, section, "is ignored, because "+rateSection+", config.edge or an earlier file disables the limits or sets maxLongLived: remove one of them")
		return
	}
	o := &options{fileReader: r, section: section, to: root.Own("config", from.At, syntax.Dict).Own("edge", from.At, syntax.Dict)}
	o.each(from.Value, "", func(name string, e syntax.Entry) {
		switch n, err := strconv.Atoi(e.Value.Text); {
		case strings.HasPrefix(name, "disconnectedcircuit"):
			o.ignore(e)
		case name != "maxactivecircuits":
			o.refuse(e, "is unknown: the limit is MaxActiveCircuits")
		case err != nil || n < 1:
			o.refuse(e, "must be a whole number above zero")
		default:
			o.set("maxLongLived", e, e.Value)
		}
	})
	if !o.has("maxLongLived") {
		o.set("maxLongLived", from, textAt(strconv.Itoa(defaultCircuits), from.At))
	}
	o.noticeIgnored(from.At)
}
