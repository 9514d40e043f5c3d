package spec

import (
	"strconv"
	"strings"

	"grapevine/gateway/internal/syntax"
)

// The sections of appsettings.json that protect a Blazor application. They become parts of config.edge, but yield to
// what the file already says about it, because earlier releases accepted such files.
const (
	uiRateSection  = "UiRateLimiting"
	circuitSection = "BlazorCircuitLimits"
)

// defaultCircuits is MaxActiveCircuits if circuitSection doesn't set it.
const defaultCircuits = 200

func uiConversions(above string) []move {
	return []move{
		{from: above + uiRateSection, convert: (*fileReader).uiRateOptions},
		{from: above + circuitSection, convert: (*fileReader).circuitOptions},
	}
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

// uiRateOptions converts uiRateSection. Its defaults are those of the profile ui.
func (r *fileReader) uiRateOptions(root *syntax.Tree, section string, from syntax.Entry) {
	switch {
	case isDisabled(from.Value): // a disabled config.edge would also disable the limit of circuits
	case edgeIn(root) != nil:
		r.notice(from.At, section, "is ignored, because "+rateSection+" or config.edge sets the same limits: remove one of them")
	default:
		r.edgeOptions(root, section, from, "ui")
	}
}

// circuitOptions converts circuitSection. A circuit is a WebSocket, and so a long-lived connection.
func (r *fileReader) circuitOptions(root *syntax.Tree, section string, from syntax.Entry) {
	if edge := edgeIn(root); edge != nil && (edge.Kind != syntax.Dict || isDisabled(edge) || findIn(edge, "maxLongLived") != edge) {
		r.notice(from.At, section, "is ignored, because "+rateSection+" or config.edge is disabled or sets maxLongLived: remove one of them")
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
