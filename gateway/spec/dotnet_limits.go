package spec

import (
	"strconv"

	"grapevine/gateway/internal/syntax"
)

// rateSection is the section of appsettings.json that limits the requests of all routes.
const rateSection = "GatewayRateLimiting"

// rateOptions converts rateSection. Its defaults are those of the profile gateway.
func (r *fileReader) rateOptions(root *syntax.Tree, section string, from syntax.Entry) {
	edge := root.Own("config", from.At, syntax.Dict).Own("edge", from.At, syntax.Dict)
	if edge.Kind != syntax.Dict {
		r.fault(from.At, section, "can't be combined with this value of config.edge: remove one of them")
		return
	}
	o := &options{fileReader: r, section: section, to: edge}
	o.each(from.Value, "", func(name string, e syntax.Entry) {
		if name != "windowseconds" { // a field of Edge, or unknown
			o.set(e.Name, e, e.Value)
		} else if seconds, err := strconv.Atoi(e.Value.Text); err == nil && seconds >= 1 && seconds <= 86400 {
			o.set("window", e, textAt(strconv.Itoa(seconds)+"s", e.Value.At))
		} else {
			o.refuse(e, "must be a whole number of seconds from 1 to 86400")
		}
	})
	if !o.has("profile") {
		o.set("profile", from, textAt("gateway", from.At))
	}
}
