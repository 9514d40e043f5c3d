package nginx

import (
	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer/source"
)

// directive is a statement of a file. Its Node has its name and position.
type directive struct {
	*source.Node
	args    []string
	isBlock bool
	block   []*directive
	missing string // of an include: why its files were not read
}

const directiveWork = nginxconf.DirectiveWork

// parse returns the directives of a file. It reports a fault at root.
func parse(root *source.Node, text string) []*directive {
	all, err := nginxconf.Parse(text, root)
	switch {
	case err == nil:
		return placed(root, all)
	case err.Found != "":
		root.At(err.Line, "").Fail("found %s %s", source.Character(err.Found), err.Problem)
	default:
		root.At(err.Line, "").Fail("%s", err.Problem)
	}
	return nil
}

func placed(root *source.Node, parsed []*nginxconf.Directive) (all []*directive) {
	for _, d := range parsed {
		all = append(all, &directive{Node: root.At(d.Line, d.Name), args: d.Args, isBlock: d.IsBlock, block: placed(root, d.Block)})
	}
	return all
}
