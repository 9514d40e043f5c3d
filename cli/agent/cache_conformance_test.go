package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// cacheFailures are the required and optimal tests of http-cache-tests that fail, by reason.
var cacheFailures = map[string]string{
	"RFC 9111 §5.1, which is newer than the suite, ignores an invalid Age": "age-parse-nonnumeric age-parse-negative age-parse-float age-parse-parameter age-parse-numeric-parameter",
	"RFC 9111 §5.1 uses the first of several values of Age":                "age-parse-prefix-twoline age-parse-dup-0 age-parse-dup-0-twoline age-parse-dup-old",
	"a 304 with another ETag must not renew a response (RFC 9111 §4.3.4)":  "304-etag-update-response-ETag",

	"cookies are never stored":                                                 "headers-store-Set-Cookie headers-store-Set-Cookie2 304-etag-update-response-Set-Cookie 304-etag-update-response-Set-Cookie2",
	"the gateway rejects a response with an unknown transfer coding":           "headers-store-Transfer-Encoding",
	"they need a stale response that neither the backend nor the route allows": "stale-close-must-revalidate stale-close-proxy-revalidate stale-close-no-cache stale-close-s-maxage=2",
	"must-revalidate doesn't say that a user's response is shareable":          "other-authorization-must-revalidate",
	"only responses to GET are stored":                                         "method-POST",
	"only whole responses are stored": "partial-store-partial-reuse-partial partial-store-partial-reuse-partial-byterange " +
		"partial-store-partial-reuse-partial-absent partial-store-partial-reuse-partial-suffix partial-store-partial-complete",
	"only the backend knows what the order of languages, or the spaces in an unknown header, mean": "vary-normalise-lang-order vary-normalise-lang-select vary-normalise-space",
	"it expects 304 although Date is later than If-Modified-Since (RFC 9111 §4.3.2)":               "conditional-lm-fresh-no-lm",
	"without a lifetime from the backend, the suite's changing header Req-Num separates copies": "heuristic-200-cached heuristic-203-cached heuristic-204-cached " +
		"heuristic-404-cached heuristic-405-cached heuristic-410-cached heuristic-414-cached heuristic-501-cached",
}

// A route with cache: on passes the public suite http-cache-tests.
func TestCacheConformance(t *testing.T) {
	if conformanceTools == "" {
		t.Skip("run make conformance")
	}
	t.Parallel()
	const files = "testdata/cache-tests"
	suite := filepath.Join(npm.Install(t, "http-cache-tests", os.DirFS(files)), "node_modules", "http-cache-tests")
	p, origin := startAgent(t, t.TempDir()), porttest.Reserve(t)
	p.put("routes/suite", fmt.Sprintf(`{"path":"/{**rest}","backends":["http://%s"],"cache":"on"}`, origin))
	node := exec.CommandContext(t.Context(), testutil.Tool(t, "node"), "--no-warnings", files+"/run.mjs", suite, portOf(origin), "http://127.0.0.1:"+portOf(p.proxy))
	node.Stderr = t.Output()
	output, err := node.Output()
	if err != nil {
		t.Fatal(err)
	}
	var results []struct{ ID, Kind, Failure string }
	if err := json.Unmarshal(output, &results); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	expected := map[string]bool{}
	for _, ids := range cacheFailures {
		for id := range strings.FieldsSeq(ids) {
			expected[id] = true
		}
	}
	passed, all := map[string]int{}, map[string]int{}
	for _, r := range results {
		if all[r.Kind]++; r.Failure == "" {
			passed[r.Kind]++
		}
		if r.Kind != "check" && expected[r.ID] != (r.Failure != "") { // a check has no right result
			t.Errorf("%s (%s): the failure is %q, and is listed: %v", r.ID, r.Kind, r.Failure, expected[r.ID])
		}
	}
	t.Logf("passed %d of %d required and %d of %d optimal tests", passed["required"], all["required"], passed["optimal"], all["optimal"])
	if passed["required"] < 135 || passed["optimal"] < 65 {
		t.Error("want at least 135 and 65")
	}
}
