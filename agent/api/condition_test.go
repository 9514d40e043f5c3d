package api_test

import (
	"strings"
	"testing"
)

// The preconditions of RFC 9110 §13.1, for a key at revision 1.1 and for a missing key.
func TestPreconditions(t *testing.T) {
	n := startNode(t)
	n.socket.do("PUT", "/v1/kv/app/there", "1") // 1.1
	for _, c := range []struct {
		key, header      string
		get, put, remove int
	}{
		{"there", `If-Match: "1.1"`, 200, 200, 200},
		{"there", `If-Match: 1.1`, 200, 200, 200}, // without the quotes, as people write it
		{"there", `If-Match: "1"`, 200, 200, 200},
		{"there", `If-Match: *`, 200, 200, 200},
		{"there", `If-Match: "1.7", "1.1"`, 200, 200, 200},
		{"there", `If-Match: , "1.1" ,`, 200, 200, 200},
		{"there", `If-Match: "1.2"`, 412, 412, 412},
		{"there", `If-Match: "2.1"`, 412, 412, 412},
		{"there", `If-Match: W/"1.1"`, 412, 412, 412}, // If-Match uses the strong comparison
		{"there", `If-Match: "of another server"`, 412, 412, 412},
		{"there", `If-Match: latest`, 400, 400, 400},
		{"there", `If-None-Match: *`, 304, 412, 412},
		{"there", `If-None-Match: "1.1"`, 304, 412, 412},
		{"there", `If-None-Match: W/"1.1"`, 304, 412, 412},
		{"there", `If-None-Match: "1.7", "1.1"`, 304, 412, 412},
		{"there", `If-None-Match: "1.7"`, 200, 200, 200},
		{"there", `If-None-Match: "of another server"`, 200, 200, 200},
		{"absent", `If-None-Match: *`, 404, 200, 404},
		{"absent", `If-None-Match: "1.1"`, 404, 200, 404},
		{"absent", `If-Match: "1.1"`, 404, 412, 412},
		{"absent", `If-Match: *`, 404, 412, 412},
	} {
		for method, want := range map[string]int{"GET": c.get, "PUT": c.put, "DELETE": c.remove} {
			target, body := "/v1/kv/app/"+c.key, ""
			if method != "GET" {
				target += "?dryRun=1"
			}
			if method == "PUT" {
				body = "2"
			}
			r := n.tcp.do(method, target, body, c.header)
			if r.status != want {
				t.Errorf("%s %s with %s answered %d, want %d: %s", method, c.key, c.header, r.status, want, r.body)
			}
			if r.status == 412 && c.key == "there" {
				if p := problem(t, r, 412, "conflict"); p.Rev != "1.1" {
					t.Errorf("%s %s: conflict names revision %q", method, c.header, p.Rev)
				}
			}
			if tag := r.header.Get("ETag"); (tag != "") != (method == "GET" && (want == 200 || want == 304)) {
				t.Errorf("%s %s with %s has ETag %q", method, c.key, c.header, tag)
			}
		}
	}
	if rev := n.store.View().Rev().String(); rev != "1.1" {
		t.Errorf("revision %s", rev)
	}
}

// Creating a key returns 201. The response has an ETag only if the value was stored exactly as sent.
func TestCreationAndETag(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	for _, c := range []struct {
		key, body, header string
		status            int
		tag               string
	}{
		{"app/x", "1", "", 201, `"1.1"`},
		{"app/x", "1", "", 200, `"1.2"`},
		{"app/y", "1", "If-None-Match: *", 201, `"1.3"`},
		{"app/z", "1", `If-None-Match: "1.1"`, 201, `"1.4"`},
		{"app/z", "1", `If-None-Match: "1.1"`, 200, `"1.5"`},
		{"app/z", "1", `If-Match: "1.5", "1.4"`, 200, `"1.6"`},
		{"gateway/routes/x", `{"Path":"/x","Backends":["http://127.0.0.1:5010"]}`, "", 201, ""}, // stored in its canonical form
	} {
		var headers []string
		if c.header != "" {
			headers = append(headers, c.header)
		}
		r := n.tcp.do("PUT", "/v1/kv/"+c.key, c.body, headers...)
		if r.status != c.status || r.header.Get("ETag") != c.tag {
			t.Errorf("PUT %s with %q: %d, ETag %q; want %d, %q", c.key, c.header, r.status, r.header.Get("ETag"), c.status, c.tag)
		}
	}
}

func TestConditionRefersToOneKey(t *testing.T) {
	n := startNode(t)
	n.socket.do("PUT", "/v1/kv/app/x", "1")
	p := problem(t, n.tcp.do("DELETE", "/v1/kv/app?recurse=1", "", `If-Match: "1.1"`), 400, "bad_request")
	if !strings.Contains(p.Detail, "/v1/txn") {
		t.Errorf("problem %+v", p)
	}
}

func TestPatchObeysItsCondition(t *testing.T) {
	n := startNode(t)
	n.socket.do("PUT", "/v1/kv/app/x", "{}")
	problem(t, n.tcp.do("PATCH", "/v1/kv/app/x", `{"a":1}`, `If-Match: "1.9"`), 412, "conflict")
	if r := n.tcp.do("PATCH", "/v1/kv/app/x", `{"a":1}`, `If-Match: "1.1"`); r.status != 200 {
		t.Errorf("patch answered %+v", r)
	}
}
