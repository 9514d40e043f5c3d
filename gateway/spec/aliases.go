package spec

import (
	"bytes"
	"fmt"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/userinput"
)

// expand replaces the aliases of a file of size bytes. Their values count as if they were written out.
func (r *fileReader) expand(t *syntax.Tree, size int) Faults {
	room := min(userinput.ConfigFile-size, userinput.ConfigFiles-r.usage.patterns.size)
	left := syntax.Budget{Values: MaxFileValues - r.values, Bytes: room}
	_, faults := parsed(t, left.Expand(t))
	r.values = MaxFileValues - left.Values
	r.usage.patterns.size += room - left.Bytes
	return faults
}

// noticeOverride adds a notice if a field that affects access replaces a merged one. Users often expect both to apply.
func (d *decoder) noticeOverride(e syntax.Entry, parent, name string) {
	merged := e.Value.Replaced
	if merged == nil {
		return
	}
	path := join(parent, name)
	own, _ := rawOf(e.Value) // the decoder reports its faults
	other, _ := rawOf(merged)
	if !bytes.Equal(own, other) && (Fault{Key: d.key, Field: path}).ConcernsAccess() {
		problem := fmt.Sprintf("overrides the whole merged value of line %d, which affects access: repeat here what must still apply", merged.At.Line)
		d.notices = append(d.notices, d.note(e.At, path, "", problem))
	}
}
