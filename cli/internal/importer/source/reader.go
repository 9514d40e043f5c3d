package source

import (
	"fmt"
	"iter"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

const (
	maxValues = 2_000_000 // of a file, see userinput.CountValues
	// These limits end the expansion of YAML aliases that contain themselves, or that multiply at each level.
	maxDepth   = 64
	maxAliased = 1_000_000 // values in addition to those that are written out
	// maxWork limits the bytes that a conversion reads, see Node.Spend. Aliases, and middlewares that several routers
	// share, are read once for each use.
	maxWork = 256 << 20
	// itemWork is the work for an item of a list, or a field.
	itemWork = 64
)

var tooDeep = fmt.Sprintf("is nested deeper than %d levels", maxDepth)

// Reader parses files, and collects their faults.
type Reader struct {
	// Expand changes the text of a file before it is parsed. It must keep the line numbers. It may be nil.
	Expand func(file, text string) string

	faults spec.Faults
	failed map[*Node]bool
	nodes  int // of YAML, beyond the values that are written out
	work   int
	excess spec.Faults // the limit that was exceeded; all later faults are only its consequences
}

// Err returns the faults of all files and values that were read so far, as spec.Faults, or nil.
func (r *Reader) Err() error {
	if r.excess != nil {
		return r.excess
	}
	if len(r.faults) == 0 {
		return nil
	}
	return r.faults
}

// Fail records a fault.
func (r *Reader) Fail(m Message) { r.faults = append(r.faults, m.fault()) }

// Read returns the root of each file. A file's extension determines its format. If the extension is unknown, the
// content does.
func (r *Reader) Read(inputs []spec.Input) (roots []*Node, err error) {
	for _, input := range inputs {
		root := r.NewRoot(input.Name)
		roots = append(roots, root)
		text, err := spec.Text(input.Data)
		if err != nil {
			root.Fail("%v", err)
			continue
		}
		text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
		before := len(r.faults)
		if r.Expand != nil {
			text = r.Expand(input.Name, text)
		}
		if len(r.faults) == before {
			root.parse(text)
			root.FindInvisible(text)
		}
	}
	return roots, r.Err()
}

var (
	beginsAsJSON = regexp.MustCompile(`^\s*(\{|//|/\*)`)
	beginsAsTOML = regexp.MustCompile(`^(\s*#.*\n)*\s*(\[|[\w.]+ *=)`)
)

func (n *Node) parse(text string) {
	values, denseLine := userinput.CountValues([]byte(text))
	if n.isDense(denseLine) {
		return
	}
	if values > maxValues {
		n.exceed(fmt.Sprintf("has more than %d values, which is the limit", maxValues))
		return
	}
	n.reader.nodes -= values
	switch extension := strings.ToLower(filepath.Ext(n.file)); {
	case strings.HasPrefix(text, "```"):
		n.Fail("begins with ```, which is Markdown: remove that line and the last one")
	case extension == ".yaml", extension == ".yml":
		n.parseYAML(text)
	case extension == ".json", beginsAsJSON.MatchString(text):
		n.parseJSON([]byte(text))
	case extension == ".toml", beginsAsTOML.MatchString(text):
		n.parseTOML([]byte(text))
	default:
		n.parseYAML(text)
	}
}

// isDense reports whether userinput.CountValues has returned a line, and then records that as the exceeded limit.
func (n *Node) isDense(line int) bool {
	if line > 0 {
		n.Line = line
		n.exceed(userinput.TooDense)
	}
	return line > 0
}

// exceed records that the file of n exceeds a limit.
func (n *Node) exceed(problem string) {
	if n.reader.excess == nil {
		n.reader.excess = spec.Faults{Message{File: n.file, Line: n.Line, Text: problem}.fault()}
	}
}

// Spend counts work that n causes, as bytes of memory. It returns false if the conversion has exceeded a limit. The caller
// must then stop, and Reader.Err returns the reason.
func (n *Node) Spend(bytes int) bool {
	if n.reader.work += bytes; n.reader.work > maxWork && n.reader.excess == nil {
		n.exceed("the files expand beyond the limit of " + userinput.Size(maxWork) + ": convert fewer routes at a time")
	}
	return n.reader.excess == nil
}

// WithinLimits returns the nodes, but ends early if the conversion exceeds a limit.
func WithinLimits(nodes []*Node) iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for _, n := range nodes {
			if n.reader.excess != nil || !yield(n) {
				return
			}
		}
	}
}

// field returns the field of n with exactly this name. It adds the field if necessary.
func (n *Node) field(name string, line int) *Node {
	if n.byName == nil {
		n.byName = map[string]*Node{}
	}
	if n.byName[name] == nil {
		if n.depth == maxDepth {
			n.exceed(tooDeep)
		}
		if !n.Spend(itemWork) {
			return &Node{reader: n.reader}
		}
		n.byName[name] = &Node{Name: name, Line: line, file: n.file, reader: n.reader, parent: n, depth: n.depth + 1}
		n.children = append(n.children, n.byName[name])
		// In YAML, such a character in the indentation moves a field to another level, where it protects nothing.
		if i := strings.IndexFunc(name, isInvisible); i >= 0 {
			n.byName[name].Fail("the name contains %s: remove it, or replace it with a space", Character(name[i:]))
		}
	}
	if n.kind == null {
		n.kind = fields
	}
	return n.byName[name]
}

// newField is like field, but it is a fault if the field exists.
func (n *Node) newField(name string, line int) *Node {
	if first := n.byName[name]; first != nil {
		first.Fail("occurs again in line %d", line)
	}
	return n.field(name, line)
}

func (n *Node) newItem(line int) *Node {
	n.kind = list
	return n.field(strconv.Itoa(len(n.children)), line)
}

// lineBreaks contains the offsets of the line breaks of a text.
type lineBreaks []int

func findLineBreaks(data []byte) (breaks lineBreaks) {
	for i, b := range data {
		if b == '\n' {
			breaks = append(breaks, i)
		}
	}
	return breaks
}

func (b lineBreaks) line(offset int) int {
	before, _ := slices.BinarySearch(b, offset)
	return before + 1
}

// Overlay merges files as .NET does. Values of later files replace those of earlier ones, and lists are merged by
// index. The case of names doesn't matter, and the name a:b means the field b of a. roots must not be empty.
func Overlay(roots []*Node) *Node {
	merged := &Node{file: roots[0].file, reader: roots[0].reader}
	for _, root := range roots {
		merged.overlay(root)
		merged.remarks = append(merged.remarks, root.remarks...)
	}
	return merged
}

func (n *Node) overlay(from *Node) {
	if len(n.children) == 0 && n.parent != nil {
		n.kind, n.text, n.file, n.Line = from.kind, from.text, from.file, from.Line
	}
	for _, child := range from.children {
		to := n
		for name := range strings.SplitSeq(child.Name, ":") {
			if !to.Spend(len(name)) {
				return
			}
			to = to.field(strings.ToLower(name), child.Line)
			to.Name = name
		}
		to.overlay(child)
	}
}
