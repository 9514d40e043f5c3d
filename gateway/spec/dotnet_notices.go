package spec

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/internal/syntax"
)

// whyUnused returns the notice for an unknown section of a .NET program's settings that was probably meant for the
// gateway, or "".
func whyUnused(e syntax.Entry) string {
	switch name := fold(e.Name); {
	case strings.Contains(name, "ratelimit") || DidYouMean(e.Name, slices.Values([]string{rateSection})) != "":
		return "is ignored, so it limits nothing: write " + rateSection + ", or config.edge"
	case strings.HasPrefix(name, "gateway"):
		return "is ignored, because the gateway has no such section"
	case name == "reverseproxy":
		return "is ignored: " + foreignTree(&syntax.Tree{Entries: []syntax.Entry{e}})
	}
	return ""
}

// noticeCase adds one notice for the routes of a list that don't say whether they ignore case.
func (r *fileReader) noticeCase(routes *syntax.Tree) {
	var ids []string
	for _, e := range routes.Entries {
		path := fieldText(e.Value, "path") + fieldText(e.Value, "pathRegex")
		if literals := pathParameter.ReplaceAllString(path, ""); findIn(e.Value, "caseInsensitive") == e.Value && strings.ToLower(literals) != strings.ToUpper(literals) {
			ids = append(ids, syntax.Shorten(e.Name))
		}
	}
	const most = 5
	if len(ids) > most {
		ids = append(ids[:most], "and "+strconv.Itoa(len(ids)-most)+" more")
	}
	if ids != nil {
		r.notice(routes.At, "routes", strings.Join(ids, ", ")+": paths are case-sensitive here, but ASP.NET ignored case; "+
			"set CaseInsensitive in each route: true to keep that, or false to remove this notice")
	}
}

var pathParameter = regexp.MustCompile(`\{[^}]*\}`)
