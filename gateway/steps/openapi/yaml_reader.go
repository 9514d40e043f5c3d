package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"grapevine/gateway/spec"
	"grapevine/internal/base/yamltext"
)

// maxText limits the bytes of all names and scalars of a YAML document, with its aliases expanded.
const maxText = 16 << 20

// versionDirective matches "%YAML 1.2" at the start of a document, which the library refuses.
var versionDirective = regexp.MustCompile(`\A(\x{FEFF}?(?:\s*#.*\n)*\s*%YAML[ \t]+1\.)2`)

// The library lacks the escape \/ of YAML 1.2. It gets longSlash instead, which resolve changes back where it is no escape.
const longSlash = `\U0000002F`

var lengthenSlashes = strings.NewReplacer(`\\`, `\\`, `\/`, longSlash)

// resolve returns the node that n stands for.
func resolve(n *yaml.Node) *yaml.Node {
	n = yamltext.Resolve(n)
	if n.Style&yaml.DoubleQuotedStyle == 0 {
		n.Value = strings.ReplaceAll(n.Value, longSlash, `\/`)
	}
	return n
}

// parseYAML parses one YAML 1.2 document. The result has the types of encoding/json, with json.Number for numbers.
// The library's own decoding into maps is not used: it rounds numbers, converts dates, and takes quadratic time.
func parseYAML(data []byte) (value any, err error) {
	decoder := yaml.NewDecoder(strings.NewReader(lengthenSlashes.Replace(versionDirective.ReplaceAllString(string(data), "${1}1"))))
	var r yamlReader
	for {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return value, nil
		case err != nil:
			return nil, err
		case len(document.Content) == 0 || document.Content[0].Tag == "!!null":
		case value != nil:
			return nil, fmt.Errorf("line %d: a second YAML document: only one is allowed", document.Line)
		default:
			if value, err = r.value(document.Content[0], 0); err != nil {
				return nil, err
			}
		}
	}
}

// yamlReader expands aliases, and counts what it has produced.
type yamlReader struct{ values, text int }

func (r *yamlReader) spend(n *yaml.Node, depth int) error {
	r.values, r.text = r.values+1, r.text+len(n.Value)
	switch {
	case r.values > maxValues || r.text > maxText:
		return fmt.Errorf("line %d: with its aliases, it exceeds the limit of %d values or %d MiB: use $ref instead", n.Line, maxValues, maxText>>20)
	case depth > spec.MaxFreeDepth:
		return fmt.Errorf("line %d: it is nested deeper than %d levels, or an anchor contains its own alias: use $ref instead", n.Line, spec.MaxFreeDepth)
	}
	return nil
}

func (r *yamlReader) value(n *yaml.Node, depth int) (value any, err error) {
	n = resolve(n)
	switch err := r.spend(n, depth); {
	case err != nil:
		return nil, err
	case n.Kind == yaml.MappingNode:
		return r.mapping(n, depth)
	case n.Kind == yaml.ScalarNode:
		return scalar(n), nil
	}
	list := make([]any, len(n.Content))
	for i, item := range n.Content {
		if list[i], err = r.value(item, depth+1); err != nil {
			return nil, err
		}
	}
	return list, nil
}

func (r *yamlReader) mapping(n *yaml.Node, depth int) (object, error) {
	o := object{}
	return o, yamltext.Fields(n, depth, r.spend, func(name, value *yaml.Node, depth int) (err error) {
		name = resolve(name)
		r.text += len(name.Value)
		if name.Kind != yaml.ScalarNode {
			return fmt.Errorf("line %d: a name must be a text, not a list or map", name.Line)
		}
		if _, repeated := o[name.Value]; repeated {
			return fmt.Errorf("line %d: the name %.40q is repeated: remove one", name.Line, name.Value)
		}
		o[name.Value], err = r.value(value, depth)
		return err
	})
}

// The numbers of YAML 1.2 §10.3.2. The library also has the numbers of YAML 1.1, in which 010 is 8 and 1_0 is 10.
var (
	decimal    = regexp.MustCompile(`^(?:\+|(-))?(?:0*([0-9]+)(?:\.|(\.[0-9]+))?|(\.[0-9]+))([eE][-+]?[0-9]+)?$`)
	octalOrHex = regexp.MustCompile(`^0(?:o[0-7]{1,100}|x[0-9a-fA-F]{1,100})$`)
)

// scalar returns the text of a value that JSON doesn't have, such as a date or .inf.
func scalar(n *yaml.Node) any {
	switch {
	case n.Tag == "!!null":
		return nil
	case n.Tag == "!!bool":
		return strings.EqualFold(n.Value, "true")
	case n.Style != 0 && n.Tag != "!!int" && n.Tag != "!!float":
		return n.Value
	case octalOrHex.MatchString(n.Value):
		number, _ := new(big.Int).SetString(n.Value, 0)
		return json.Number(number.String())
	}
	switch m := decimal.FindStringSubmatch(n.Value); {
	case m == nil:
		return n.Value
	case m[2] == "":
		return json.Number(m[1] + "0" + m[4] + m[5])
	default:
		return json.Number(m[1] + m[2] + m[3] + m[5])
	}
}
