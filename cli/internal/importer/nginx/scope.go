package nginx

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
)

// scope is a block of directives, which inherits settings from the blocks around it.
type scope struct {
	*directive
	parent  *scope
	own     map[string][]*directive // by name, or by the name of their group
	unknown []*directive
}

// newScope sorts the directives of a block, and reports those that are not converted.
func (c *converter) newScope(block *directive, parent *scope) *scope {
	s := &scope{directive: block, parent: parent, own: map[string][]*directive{}}
	for _, d := range block.block {
		group := cmp.Or(groups[d.Name], d.Name)
		switch {
		case d.Name == "set" && convertedIn[block.Name][d.Name]:
			c.noteSet(d)
		case converted[d.Name], convertedIn[block.Name][d.Name]:
		case nginxconf.IsHarmless(d.Name):
			if advice := nginxconf.Advice(d.Name, d.args); advice != "" {
				c.Omit(d.Node, advice)
			}
		default:
			c.Omit(d.Node, cmp.Or(d.missing, "it has no counterpart in this block"))
			s.unknown = append(s.unknown, d)
			if d.Name != "include" {
				continue
			}
		}
		s.own[group] = append(s.own[group], d)
	}
	return s
}

// pass returns the directive that forwards the requests of a location, or nil. The blocks if and limit_except inherit it.
func (s *scope) pass() *directive {
	if s.own["proxy_pass"] == nil && (s.Name == "if" || s.Name == "limit_except") {
		return s.parent.pass()
	}
	return single(s.own["proxy_pass"])
}

// isOn reports whether an inherited directive is present, and not off.
func (s *scope) isOn(name string) bool { return s.value(name, "off") != "off" }

// differsIn reports whether two blocks have other values for one of the directives.
func (s *scope) differsIn(other *scope, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return !sameDirectives(s.all(name), other.all(name)) })
}

func sameDirectives(a, b []*directive) bool {
	return slices.EqualFunc(a, b, func(a, b *directive) bool { return a.Name == b.Name && slices.Equal(a.args, b.args) })
}

// all returns the directives of the innermost block that has any of this name. That is how nginx inherits lists.
func (s *scope) all(name string) []*directive {
	for ; s != nil; s = s.parent {
		if found := s.own[name]; found != nil {
			s.Spend(len(found) * directiveWork)
			return found
		}
	}
	return nil
}

// one is like all, for a directive that can occur once in a block. It returns nil if there is none.
func (s *scope) one(name string) *directive { return single(s.all(name)) }

func single(all []*directive) *directive {
	if all == nil {
		return nil
	}
	if len(all) > 1 {
		all[1].Fail("occurs twice in its block; first in line %d", all[0].Line)
	}
	return all[0]
}

// value returns the first argument of an inherited directive.
func (s *scope) value(name, absent string) string {
	if d := s.one(name); d != nil {
		return d.args[0]
	}
	return absent
}

// parameter returns the value of an argument of the form name=value, or "".
func (d *directive) parameter(name string) string {
	for _, arg := range d.args {
		if value, ok := strings.CutPrefix(arg, name+"="); ok {
			return value
		}
	}
	return ""
}
