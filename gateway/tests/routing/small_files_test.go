package routing_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
)

// A source file is old enough to be kept in memory.
func TestFileFromMemoryEqualsThatFromDisk(t *testing.T) {
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	f := gatewaytest.Start(t, `routes: {files: {path: "/{**rest}", static: {directory: `+strconv.Quote(dir)+`}}}`)
	get := func() string {
		a := f.Get("/small_files_test.go", "X-Correlation-Id: same")
		a.Header.Del("Date")
		return fmt.Sprint(a.StatusCode, a.Header, len(a.Body))
	}
	if first, second := get(), get(); first != second || !strings.HasPrefix(first, "200") {
		t.Errorf("got %s, and then %s", first, second)
	}
}
