package spec

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// whyUnused returns the notice for an unknown section of a .NET program's settings that was probably meant for the
// gateway, or "".
func whyUnused(e entry) string {
	switch name := fold(e.name); {
	case strings.Contains(name, "ratelimit") || DidYouMean(e.name, slices.Values([]string{rateSection})) != "":
		return "is ignored, so it limits nothing: write " + rateSection + ", or config.edge"
	case strings.HasPrefix(name, "gateway"):
		return "is ignored, because the gateway has no such section"
	case name == "reverseproxy":
		return "is ignored: " + foreignTree(&tree{entries: []entry{e}})
	}
	return ""
}

// noticeCase adds one notice for the routes of a list that don't say whether they ignore case.
func (r *fileReader) noticeCase(routes *tree) {
	var ids []string
	for _, e := range routes.entries {
		path := e.value.field("path") + e.value.field("pathRegex")
		if literals := pathParameter.ReplaceAllString(path, ""); e.value.find("caseInsensitive") == e.value && strings.ToLower(literals) != strings.ToUpper(literals) {
			ids = append(ids, shorten(e.name))
		}
	}
	const most = 5
	if len(ids) > most {
		ids = append(ids[:most], "and "+strconv.Itoa(len(ids)-most)+" more")
	}
	if ids != nil {
		r.notice(routes.at, "routes", strings.Join(ids, ", ")+": paths are case-sensitive here, but ASP.NET ignored case; "+
			"set CaseInsensitive in each route: true to keep that, or false to remove this notice")
	}
}

var pathParameter = regexp.MustCompile(`\{[^}]*\}`)
