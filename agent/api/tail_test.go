package api_test

import "testing"

func TestRequestsNeedAReaderOfAllKeys(t *testing.T) {
	n := startNode(t)
	for _, create := range []string{`{"name":"a","role":"announce"}`, `{"name":"b","role":"write","prefixes":["gateway/routes/shop"]}`} {
		token := n.token(create)
		for _, path := range []string{"/v1/tail?route=shop", "/v1/failures?route=shop"} {
			if r := n.tcp.do("GET", path, "", token); r.status != 403 {
				t.Errorf("%s with %s: got %d, want 403", path, create, r.status)
			}
		}
	}
}

// watchRequests opens the maximum number of streams.
func watchRequests(n *node) {
	for range 8 {
		response := n.tcp.open("GET", "/v1/tail", "")
		n.t.Cleanup(func() { response.Body.Close() })
	}
}
