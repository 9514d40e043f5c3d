package spec

import "strconv"

// rateSection is the section of appsettings.json that limits the requests of all routes.
const rateSection = "GatewayRateLimiting"

// rateOptions converts rateSection. Its defaults are those of the profile gateway.
func (r *fileReader) rateOptions(root *tree, section string, from entry) {
	edge := root.own("config", from.at, dict).own("edge", from.at, dict)
	if edge.kind != dict {
		r.fault(from.at, section, "can't be combined with this value of config.edge: remove one of them")
		return
	}
	o := &options{fileReader: r, section: section, to: edge}
	o.each(from.value, "", func(name string, e entry) {
		if name != "windowseconds" { // a field of Edge, or unknown
			o.set(e.name, e, e.value)
		} else if seconds, err := strconv.Atoi(e.value.text); err == nil && seconds >= 1 && seconds <= 86400 {
			o.set("window", e, textAt(strconv.Itoa(seconds)+"s", e.value.at))
		} else {
			o.refuse(e, "must be a whole number of seconds from 1 to 86400")
		}
	})
	if !o.has("profile") {
		o.set("profile", from, textAt("gateway", from.at))
	}
}
