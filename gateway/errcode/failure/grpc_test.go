package failure

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
)

func TestEveryErrorHasAGRPCStatus(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/errors.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| (\d{3}(?:, \d{3})*) \| (.*?) \|`).FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 {
		t.Fatal("the page lists no errors")
	}
	for _, row := range rows {
		for status := range strings.SplitSeq(row[1], ", ") {
			x := new(exchange.Exchange)
			if x.Response.Status, _ = strconv.Atoi(status); grpcStatus(x) == grpcUnknown {
				t.Errorf("%s %s is UNKNOWN", status, row[2])
			}
		}
	}
}

// reusedBody overwrites the memory of its response when it is closed.
type reusedBody struct {
	*strings.Reader
	value []byte
}

func (b reusedBody) Close() error {
	copy(b.value, "other")
	return nil
}

func TestAnswerGRPCKeepsNoMemoryOfTheBody(t *testing.T) {
	x := &exchange.Exchange{Request: exchange.Request{Method: "POST", Protocol: "2"}}
	x.Request.Fields.Add("Content-Type", grpcType)
	body := reusedBody{value: []byte("Basic")}
	x.Response.Status, x.Response.Body = 401, body
	x.Response.Fields.Add("WWW-Authenticate", body.value)
	if AnswerGRPC(x); string(x.Response.Fields.Get("WWW-Authenticate")) != "Basic" {
		t.Errorf("the fields are %q", x.Response.Fields)
	}
}
