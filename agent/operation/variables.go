package operation

import (
	"regexp"
	"strings"

	"grapevine/agent/apitoken"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
)

// variables hides the values of the variables in the static files. Secrets are passed in them, and the files can't be
// read through the API.
type variables struct {
	file     *spec.File
	Replacer *strings.Replacer
}

// SeesVariables reports whether the client may see the values of variables. Only administrators may.
func (c *Call) SeesVariables() bool { return c.Role() == "" || c.Role() == apitoken.RoleAdmin }

// HiddenVariables returns what the client must not see, or nil.
func (c *Call) HiddenVariables() *variables {
	table := c.Node.Table()
	if c.SeesVariables() || table == nil {
		return nil
	}
	file := table.Static()
	if file == nil || len(file.Variables()) == 0 {
		return nil
	}
	v := c.Node.variables.Load()
	if v == nil || v.file != file {
		v = &variables{file, file.HideVariables()}
		c.Node.variables.Store(v)
	}
	return v
}

// CheckCopy returns an error if a value from the node's files has variables that the client must not see. It can't be
// shown with their names either, because clients write it back to the store.
func (c *Call) CheckCopy(key string, value []byte) error {
	v := c.HiddenVariables()
	if v == nil || !v.file.UsesVariables(key) || v.Replacer.Replace(string(value)) == string(value) {
		return nil
	}
	return CodeDenied.Errorf("key %q: is defined in a file with variables, whose values only the role admin may see or copy to the store; "+
		"change it in the file, or write the whole value", key).About(key)
}

// HideInRequest hides values of any length in a forwarded request, where a short one can be a secret too. It replaces
// only whole words, because short texts occur in others by chance.
func (v *variables) HideInRequest(f *upstream.Forward) {
	for name, value := range v.file.Variables() {
		if len(value) >= spec.MinHidden {
			continue
		}
		word, err := regexp.Compile(`(^|[^\w{])` + regexp.QuoteMeta(value) + `($|[^\w}])`)
		if err != nil { // the value is not UTF-8, and so can't be in a request
			continue
		}
		hide := func(text string) string { return word.ReplaceAllString(text, "${1}$${"+name+"}${2}") }
		f.Target = hide(f.Target)
		for i, line := range f.Fields {
			header, text, _ := strings.Cut(line, ": ")
			f.Fields[i] = header + ": " + hide(text)
		}
	}
}
