package fieldguide

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

//go:generate go test -run ^TestPageIsCurrent$ -update

var update = flag.Bool("update", false, "rewrite the page of tasks")

const pageHead = "# Everyday tasks\n\n" +
	"Generated from the code by `make generate`. `agent config fields WORD` searches these tasks and all [fields](keys.md).\n" +
	"It also knows the names that other products use, such as `proxy_pass`.\n\n" +
	"The examples change the route `shop` of the first task. Its cluster is `gateway/clusters/shop` if it has `backends`,\n" +
	"and otherwise the one in its field `cluster`.\n\n| to | run |\n|---|---|\n"

func TestPageIsCurrent(t *testing.T) {
	const path = "../../../docs/reference/tasks.md"
	page := []byte(pageHead)
	for _, task := range Tasks {
		run := strings.TrimSuffix("`"+strings.Join(task.Commands(), "`<br>`")+"`<br>"+task.Note, "<br>")
		page = fmt.Appendf(page, "| %s | %s |\n", task.Title, strings.ReplaceAll(run, "|", `\|`))
	}
	testutil.GeneratedFile(t, path, page, *update)
}

func TestEachWordLeadsToItsTask(t *testing.T) {
	for _, task := range Tasks {
		for word := range strings.FieldsSeq(task.Words) {
			if got := Hint("routes", "", strings.ToUpper(word)); !strings.Contains(got, task.Title) {
				t.Errorf("%s: got %q, want the task %q", word, got, task.Title)
			}
		}
	}
}
