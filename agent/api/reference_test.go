package api

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/operation"
	"grapevine/internal/testing/testutil"
)

//go:generate go test -run ^TestReferenceIsCurrent$ -update

var update = flag.Bool("update", false, "write api.md and openapi.json in docs/reference")

func TestReferenceIsCurrent(t *testing.T) {
	ops := allOperations()
	testutil.GeneratedFile(t, "../../docs/reference/api.md", reference(ops), *update)
	testutil.GeneratedFile(t, "../../docs/reference/openapi.json", openAPI(ops), *update)
}

// documentsOnPage are the types that the manual links to. The page only names the others, whose fields are in openapi.json.
var documentsOnPage = []reflect.Type{reflect.TypeFor[operation.Problem](), reflect.TypeFor[acme.HostStatus]()}

// referenceHead has " in place of backticks.
const referenceHead = `# HTTP API

<!-- Generated from the table in agent/api/operations.go by go generate ./agent/api. Do not edit. -->

Each node serves the API on a unix socket (mode 0660) and on TCP, by default at 127.0.0.1:8500. [Security](../operations/security.md) says who needs a token.

[openapi.json](openapi.json) describes the API in OpenAPI 3.1, and each node serves its own version at "/v1/openapi.json". It has the role
that each operation needs and, in "components.schemas", the fields of all documents that this page names, such as Written or Envelope.

- A revision is "epoch.number", such as "1.1842"; in requests, "1842" means the current epoch. The ETag of a value is its revision.
- The slashes of a key are not escaped in a path.
- An unknown query parameter is rejected, so that a misspelled "dryRun" can't write.
- A failed request returns a [Problem](#problem) (RFC 9457, "application/problem+json"). Programs should check "code";
  "nothingWritten" says whether the store is unchanged.
- On TCP, web pages can't use the API: "Host" must be a loopback address (403 "forbidden_host"), "Origin" and "Sec-Fetch-Site" must
  not name another site (403 "forbidden_origin"), and a body must have one of the listed content types (415
  "unsupported_content_type"). The unix socket requires none of this, so "curl -d" works there.
- Every response has an "X-Correlation-ID". If something went wrong, the log has the same id.
- Every operation below "/v1", except those of "/v1/announce", accepts the parameter "node".

`

// reference returns the page. What several operations share is described once, at the top.
func reference(ops []operation.Operation) []byte {
	var b bytes.Buffer
	b.WriteString(strings.ReplaceAll(referenceHead, `"`, "`"))
	b.WriteString("## Overview\n\n| request | |\n|---|---|\n")
	for _, op := range ops {
		request := op.Method + " " + pathOf(op)
		anchor := strings.NewReplacer(" ", "-", "/", "", "{", "", "}", "", ".", "").Replace(strings.ToLower(request))
		fmt.Fprintf(&b, "| [`%s`](#%s) | %s |\n", request, anchor, op.Summary)
	}
	rows := commonRows(ops)
	b.WriteString("\n## Common parameters\n\n| parameter | |\n|---|---|\n")
	writeRows(&b, rows, func(r row) bool { return r.status == 0 })
	b.WriteString("\n## Common responses\n\n| status and code | |\n|---|---|\n")
	writeRows(&b, rows, func(r row) bool { return r.status != 0 })
	b.WriteString("\n## Operations\n")
	for _, op := range ops {
		writeOperation(&b, op, rows)
	}
	b.WriteString("\n## Documents\n\nThe other documents are in [openapi.json](openapi.json).\n")
	for _, t := range documentsOnPage {
		writeDocument(&b, t)
	}
	return b.Bytes()
}

// row describes a parameter or a response.
type row struct {
	status int // 0: a parameter
	name   string
	text   string
}

func writeRows(b *bytes.Buffer, rows []row, include func(row) bool) {
	for _, r := range rows {
		if include(r) {
			fmt.Fprintf(b, "| %s | %s |\n", r.name, r.text)
		}
	}
}

// problemCodes matches the codes at the start of each part of a problem's text.
var problemCodes = regexp.MustCompile(`(?:^|; )([a-z]+_[a-z_]+|[a-z]+)((?:, [a-z_]+)*): `)

// rowsOf returns the rows of an operation, with one for each problem. The checks of the listener are in referenceHead.
func rowsOf(op operation.Operation) []row {
	var rows []row
	for _, p := range op.Params {
		r := row{name: "`" + p.Name + "`", text: p.Text}
		if p.Header {
			r.name += " (header)"
		}
		if p.Required {
			r.text = "required; " + r.text
		}
		rows = append(rows, r)
	}
	answers := slices.Clone(op.Responses)
	slices.SortStableFunc(answers, func(a, b operation.Response) int { return a.Status - b.Status })
	for _, a := range answers {
		status := strconv.Itoa(a.Status)
		if _, problem := a.Document.(operation.Problem); !problem {
			if a.Status != http.StatusAccepted { // its body is described with 200
				status += named(" ", a.Document)
			}
			rows = append(rows, row{a.Status, status, a.Text})
			continue
		}
		starts := problemCodes.FindAllStringSubmatchIndex(a.Text, -1)
		for i, m := range starts {
			end := len(a.Text)
			if i+1 < len(starts) {
				end = starts[i+1][0]
			}
			codes := strings.ReplaceAll(a.Text[m[2]:m[5]], ", ", "`, `")
			rows = append(rows, row{a.Status, status + " `" + codes + "`", a.Text[m[1]:end]})
		}
	}
	return rows
}

// commonRows returns the parameters and responses that at least three operations describe with the same text. If several
// such texts have the same name, each operation keeps its own.
func commonRows(ops []operation.Operation) []row {
	var common []row
	count, texts := map[row]int{}, map[string]int{}
	for _, op := range ops {
		for _, r := range rowsOf(op) {
			if count[r]++; count[r] == 3 && (r.status == 0 || r.status > 201) {
				common = append(common, r)
				texts[r.name]++
			}
		}
	}
	common = slices.DeleteFunc(common, func(r row) bool { return texts[r.name] > 1 })
	slices.SortStableFunc(common, func(a, b row) int { return a.status - b.status })
	return common
}

func writeOperation(b *bytes.Buffer, op operation.Operation, common []row) {
	fmt.Fprintf(b, "\n### %s %s\n\n%s.", op.Method, pathOf(op), op.Summary)
	if op.Text != "" {
		fmt.Fprintf(b, " %s", op.Text)
	}
	b.WriteString("\n")
	if op.Body != nil {
		fmt.Fprintf(b, "\nBody: `%s`%s, at most %d KiB.\n", strings.Join(op.Body.Types, "`, `"), named(" of ", op.Body.Document), op.Body.Limit>>10)
	}
	rows := rowsOf(op)
	b.WriteString("\n| | |\n|---|---|\n")
	writeRows(b, rows, func(r row) bool { return !slices.Contains(common, r) })
	writeNames(b, "parameters", rows, func(r row) bool {
		return r.status == 0 && r.text != operation.NodeParam.Text && slices.Contains(common, r)
	})
	writeNames(b, "responses", rows, func(r row) bool { return r.status != 0 && slices.Contains(common, r) })
}

// writeNames lists rows that are described at the top.
func writeNames(b *bytes.Buffer, kind string, rows []row, include func(row) bool) {
	var names []string
	for _, r := range rows {
		if include(r) {
			names = append(names, r.name)
		}
	}
	if names != nil {
		fmt.Fprintf(b, "\n[Common %s](#common-%s): %s\n", kind, kind, strings.Join(names, ", "))
	}
}

// named returns the name of a document's type after a prefix, or "" if the document has no fixed type.
func named(prefix string, document any) string {
	switch document.(type) {
	case nil, anyValue:
		return ""
	case valueOrEnvelope:
		document = Envelope{}
	}
	return prefix + typeName(reflect.TypeOf(document))
}

func writeDocument(b *bytes.Buffer, t reflect.Type) {
	fmt.Fprintf(b, "\n### %s\n\n", nameOf(t))
	b.WriteString("| field | type | |\n|---|---|---|\n")
	for _, f := range fieldsOf(t) {
		doc := f.doc
		if f.optional {
			doc = strings.TrimSuffix("optional; "+strings.TrimPrefix(doc, "optional; "), "; ")
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", f.name, typeName(f.typ), doc)
	}
}

func typeName(t reflect.Type) string {
	switch t {
	case reflect.TypeFor[time.Time]():
		return "time"
	case reflect.TypeFor[json.RawMessage]():
		return "any"
	}
	switch t.Kind() {
	case reflect.Pointer:
		return typeName(t.Elem())
	case reflect.Slice:
		return "list of " + typeName(t.Elem())
	case reflect.Map:
		return "map of " + typeName(t.Elem())
	case reflect.Struct:
		if !slices.Contains(documentsOnPage, t) {
			return nameOf(t)
		}
		return fmt.Sprintf("[%s](#%s)", nameOf(t), strings.ToLower(nameOf(t)))
	case reflect.Bool:
		return "boolean"
	case reflect.String:
		return "text"
	case reflect.Float64:
		return "number"
	default:
		return "integer"
	}
}

func allOperations() []operation.Operation {
	return New(Options{Metrics: http.NotFoundHandler()}).operations
}
