package spec_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"grapevine/gateway/spec"
)

func decode(t *testing.T, key, value string, form spec.Form) spec.Decoded {
	t.Helper()
	got, err := spec.Decode(key, []byte(value), form)
	if err != nil {
		t.Fatalf("%s %s: %v", key, value, err)
	}
	return got
}

const booking = `{"backends":["http://127.0.0.1:5010","http://127.0.0.1:5011"],` +
	`"path":"/booking/{**catch-all}","pathRemovePrefix":"/booking","timeout":"5s"}`

func TestDecodeAcceptsEveryForm(t *testing.T) {
	for name, value := range map[string]string{
		"canonical":   booking,
		"shorthand":   `path=/booking/{**catch-all},pathRemovePrefix=/booking,backends=http://127.0.0.1:5010,backends=http://127.0.0.1:5011,timeout=5s`,
		"colons":      `path: /booking/{**catch-all}, pathRemovePrefix: /booking, backends: [http://127.0.0.1:5010, http://127.0.0.1:5011], timeoutMs: 5000`,
		"quotes":      `path="/booking/{**catch-all}",pathRemovePrefix='/booking',backends=["http://127.0.0.1:5010",http://127.0.0.1:5011],timeoutSeconds=5`,
		"PascalCase":  `{"RouteId":"Booking","Path":"/booking/{**catch-all}","PathRemovePrefix":"/booking","Backends":["http://127.0.0.1:5010","http://127.0.0.1:5011"],"TimeoutMs":5000}`,
		"snake_case":  `{"path":"/booking/{**catch-all}","path_remove_prefix":"/booking/","backends":["HTTP://127.0.0.1:5010/","http://127.0.0.1:5011"],"timeout_seconds":5}`,
		"nulls":       `{"path":"/booking/{**catch-all}","pathRegex":null,"pathRemovePrefix":"/booking","pathPrefix":"","backends":["http://127.0.0.1:5010","http://127.0.0.1:5011"],"timeout":"5000ms","cors":null,"order":0}`,
		"yaml":        "path: /booking/{**catch-all}\npathRemovePrefix: /booking\nbackends:\n- http://127.0.0.1:5010\n- 'http://127.0.0.1:5011'\ntimeout: 5s # enough\n",
		"yaml flow":   `{path: "/booking/{**catch-all}", pathRemovePrefix: /booking, backends: [http://127.0.0.1:5010, http://127.0.0.1:5011], timeout: 5s}`,
		"byte order":  "\ufeffpath: /booking/{**catch-all}\r\npathRemovePrefix: /booking\r\nbackends: [http://127.0.0.1:5010, http://127.0.0.1:5011]\r\ntimeout: 5s\r\n",
		"yaml header": "---\npath: /booking/{*catch-all}\npathRemovePrefix: /booking\nbackends: [http://127.0.0.1:5010, http://127.0.0.1:5011]\ntimeout: \"5s\"\n...\n",
	} {
		t.Run(name, func(t *testing.T) {
			got := decode(t, "gateway/routes/booking", strings.ReplaceAll(value, "Booking", "booking"), spec.FormAuto)
			if diff := cmp.Diff(booking, string(got.JSON)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecodeConvertsShorthandBySchema(t *testing.T) {
	for _, row := range []struct{ key, value, want string }{
		{"gateway/maintenance", "on", `{"enabled":true}`},
		{"gateway/maintenance", "off\n", `{"enabled":false}`},
		{"gateway/maintenance", "true", `{"enabled":true}`},
		{"gateway/maintenance", "enabled:true,reason:deploy", `{"enabled":true,"reason":"deploy"}`},
		{"gateway/maintenance", "enabled:on,reason:true", `{"enabled":true,"reason":"true"}`},
		{"gateway/maintenance", `enabled:on,reason:a\,b=c: d`, `{"enabled":true,"reason":"a,b=c: d"}`},
		{"gateway/maintenance", `enabled:on,reason:null`, `{"enabled":true,"reason":"null"}`},
		{"gateway/maintenance", `enabled:on,x-ticket=12`, `{"enabled":true,"x-ticket":"12"}`},
		{"gateway/maintenance", `enabled:on,x-who=[a,b],x-at.line=1`, `{"enabled":true,"x-at":{"line":"1"},"x-who":["a","b"]}`},
		{"gateway/maintenance/booking", "enabled: true\nreason: 1.10\n", `{"enabled":true,"reason":"1.10"}`},
		{"gateway/clusters/c", "destinations.b1=http://[::1]:80", `{"destinations":{"b1":{"address":"http://[::1]:80"}}}`},
		{"gateway/clusters/c", "destinations.b1.address=http://a,destinations.b1.weight=0", `{"destinations":{"b1":{"address":"http://a","weight":0}}}`},
		{"gateway/clusters/c", "resilience.timeoutMs:5000", `{"resilience":{"timeout":"5s"}}`},
		{"gateway/clusters/c", "slowStart=0s,panicPercent=0", `{"panicPercent":0}`},
		{"gateway/routes/x", "path=/,backends=[http://[::1]:80,http://b]", `{"backends":["http://[::1]:80","http://b"],"path":"/"}`},
		{"gateway/routes/x", "path=/,cluster=c,methods=[],hosts=[API.example.com.]", `{"cluster":"c","hosts":["api.example.com"],"methods":[],"path":"/"}`},
		{"gateway/routes/x", "path=/,cluster=c,pathPolicy.allow=[encoded_slash,encodedDelimiter],pathPolicy.refuse=[EmptySegment,semicolon]", `{"cluster":"c","path":"/","pathPolicy":{"allow":["encodedSlash","encodedDelimiter"],"refuse":["emptySegment","semicolon"]}}`},
		{"gateway/routes/x", "path=/{id}/{**rest},redirect.to=HTTPS://New.example:443/{rest}-{id}?", `{"path":"/{id}/{**rest}","redirect":{"to":"https://new.example:443/{rest}-{id}?"}}`},
		{"gateway/routes/x", "path=/x,redirect.to=https://New.example", `{"path":"/x","redirect":{"to":"https://new.example"}}`},
		{"gateway/routes/x", "path=/x,redirect.to=/%7Bid%7D/a:b?to=//x#y", `{"path":"/x","redirect":{"to":"/%7Bid%7D/a:b?to=//x#y"}}`},
		{"gateway/routes/x", `pathRegex=/(.*),cluster=c,rewrite.regex=^/(..)/(.*),rewrite.to="/$1%2F${2}$$", caseInsensitive=on`, `{"caseInsensitive":true,"cluster":"c","pathRegex":"/(.*)","rewrite":{"regex":"^/(..)/(.*)","to":"/$1%2F${2}$$"}}`},
		{"gateway/routes/x", `path=/x,cluster=c,rewrite.regex=^/x`, `{"cluster":"c","path":"/x","rewrite":{"regex":"^/x"}}`},
		{"gateway/routes/x", `path=/x,cluster=c,rewrite.regex=old,rewrite.to=new`, `{"cluster":"c","path":"/x","rewrite":{"regex":"old","to":"new"}}`},
		{"gateway/routes/x", `path=/x,cluster=c,rewrite.regex=_,rewrite.to=./$$`, `{"cluster":"c","path":"/x","rewrite":{"regex":"_","to":"./$$"}}`},
		{"gateway/routes/x", `path=/x,cluster=c,rewrite.regex=x,rewrite.to=$0/y..`, `{"cluster":"c","path":"/x","rewrite":{"regex":"x","to":"$0/y.."}}`},
		{"gateway/routes/x", "path=/x,cluster=c,transforms.request.set.Host='[::1]:80',transforms.request.append.X-A=1,transforms.request.set.X-A=2", `{"cluster":"c","path":"/x","transforms":{"request":{"append":{"X-A":"1"},"set":{"Host":"[::1]:80","X-A":"2"}}}}`},
		{"gateway/routes/x", "enabled=false", `{"enabled":false}`},
		{"gateway/config/compression", "on", `{"enabled":true}`},
		{"gateway/config/errorPages", "off", `{"enabled":false}`},
		{"gateway/config/tracing", "off", `{"enabled":false}`},
		{"gateway/config/edge", "off", `{"enabled":false}`},
		{"gateway/config/tenancy", "off", `{"enabled":false}`},
		{"gateway/config/logging", "access: on\n", `{"access":{"enabled":true}}`},
		{"gateway/clusters/c", "health.passive=off", `{"health":{"passive":{"enabled":false}}}`},
		{"gateway/routes/x", "path=/x,cluster=c,compression=off,errorPages=off", `{"cluster":"c","compression":{"enabled":false},"errorPages":{"enabled":false},"path":"/x"}`},
		{"gateway/clusters/c", "loadBalancing=roundRobin,hashOn=ip", `{"hashOn":"ip","loadBalancing":"roundRobin"}`},
		{"gateway/routes/x", `pathRegex=^/a{1\,3}$,cluster=C`, `{"cluster":"c","pathRegex":"^/a{1,3}$"}`},
		{"gateway/routes/x", `pathRegex='^/\d+\'s$',cluster=c`, `{"cluster":"c","pathRegex":"^/\\d+'s$"}`},
	} {
		if got := decode(t, row.key, row.value, spec.FormAuto); string(got.JSON) != row.want {
			t.Errorf("%s %s\ngot  %s\nwant %s", row.key, row.value, got.JSON, row.want)
		}
	}
}

func TestDecodeFileWithOneLineOfShorthand(t *testing.T) {
	got := decode(t, "gateway/maintenance", "enabled:true,reason:deploy\n", spec.FormYAML)
	if want := `{"enabled":true,"reason":"deploy"}`; string(got.JSON) != want {
		t.Errorf("got %s, want %s", got.JSON, want)
	}
}

func TestDecodeKeepsAnnotations(t *testing.T) {
	got := decode(t, "gateway/tenants/acme", `{"x-b": {"z":1.50, "a":[true,null,"<&>"]}, "x-a": 1e3, "schema": 1}`, spec.FormJSON)
	if want := `{"schema":1,"x-a":1e3,"x-b":{"a":[true,null,"<&>"],"z":1.50}}`; string(got.JSON) != want {
		t.Errorf("got %s, want %s", got.JSON, want)
	}
}

func TestDecodeKeepsFreeValuesUnchanged(t *testing.T) {
	for _, value := range []string{"", "hello", "{broken", "\xff\x00"} {
		got := decode(t, "app/Greeting", value, spec.FormAuto)
		if got.Key != "app/Greeting" || got.Value != nil || string(got.JSON) != value {
			t.Errorf("%q: got %+v", value, got)
		}
	}
}

func TestDecodeNotices(t *testing.T) {
	for _, row := range []struct{ key, value, want string }{
		{"gateway/routes/Booking", "path=/b,cluster=c", "gateway/routes/booking: gateway/routes/Booking is converted to lower case"},
		{"gateway/routes/b", "path=/api/:id,cluster=c", `gateway/routes/b: path "/api/:id": segment ":id" is taken literally; a parameter is written {id}`},
		{"gateway/routes/b", "path=/{a}/:1d/a:b/%3Ac,cluster=c", `gateway/routes/b: path "/{a}/:1d/a:b/%3Ac": segment ":1d" is taken literally; a parameter is written {name}`},
		{"gateway/routes/b", "path=/{a},redirect.to=/$metadata/{a}/$1x?$2", `gateway/routes/b: redirect.to "/$metadata/{a}/$1x?$2": $1 is taken literally; write {name} for a parameter of the path`},
		{"gateway/routes/b", "path=/css/*.css,cluster=c", `gateway/routes/b: path "/css/*.css": segment "*.css" is taken literally, the * too; pathRegex takes patterns within a segment, as /[^/]*\.css`},
		{"gateway/routes/b", "path=/api/.*,cluster=c", `gateway/routes/b: path "/api/.*": segment ".*" is taken literally; pathRegex takes regular expressions`},
		{"gateway/routes/b", "path=/api/<id>/(.*),cluster=c", `gateway/routes/b: path "/api/<id>/(.*)": < is taken literally; a parameter is written {name}, and pathRegex takes regular expressions`},
		{"gateway/instances/r/i", "path=/r/:id,tunnel=on", `gateway/instances/r/i: path "/r/:id": segment ":id" is taken literally; a parameter is written {id}`},
		{"gateway/config/timeouts", "timeout=10s,cap=5s", `gateway/config/timeouts: timeout "10s": is limited to the cap, 5s`},
		{"gateway/config/headers", "trustAllProxies=true", `gateway/config/headers: trustAllProxies "true": every client can claim any address: only use this directly behind an ingress that sets X-Forwarded-* itself`},
		{"gateway/routes/b", "path=/b,cluster=c,methods=[GET,PTU,PURGE]", `gateway/routes/b: methods[1] "PTU": is no usual method (did you mean "PUT"?)`},
		{"gateway/routes/b", "path=/b,cluster=c,methods=ALL", `gateway/routes/b: methods[0] "ALL": is a method of that name: for all methods, leave the list out`},
		{"gateway/config/cors", "origins=*,methods=[GET,ALL]", `gateway/config/cors: methods[1] "ALL": is a method of that name: for all methods, write *`},
		{"gateway/routes/b", "path=/b,cluster=c,transforms.response.set.cache-control=max-age=1h", `gateway/routes/b: transforms.response.set.cache-control "max-age=1h": max-age needs a number of seconds: write max-age=3600`},
		{"gateway/routes/b", "path=/b,respond.headers.Cache-Control=60", `gateway/routes/b: respond.headers.Cache-Control "60": "60" has no meaning for browsers: write max-age=60`},
		{"gateway/config/tracing", "endpoint=http://a:4318,sample=0.1", `gateway/config/tracing: sample "0.1": is a percentage: for a share of 0.1, write 10`},
		{"gateway/config/logging", "access.sample=1.0", `gateway/config/logging: access.sample "1.0": is a percentage: for a share of 1, write 100`},
		{"gateway/config/securityHeaders", "headers:\n  X-Frame-Options:\n", `gateway/config/securityHeaders: headers.X-Frame-Options: is ignored, because it has no value: write "" for an empty one`},
		{"gateway/config/edge", "bypassPathPrefixes=/", `gateway/config/edge: bypassPathPrefixes[0] "/": exempts every request from the limits`},
	} {
		got := decode(t, row.key, row.value, spec.FormAuto)
		if len(got.Notices) != 1 || got.Notices[0].Error() != row.want {
			t.Errorf("%s %s\ngot  %v\nwant %s", row.key, row.value, got.Notices, row.want)
		}
	}
}

// There is a notice if the end of an active maintenance has passed, but not otherwise.
func TestNoticeAboutPastMaintenance(t *testing.T) {
	for value, told := range map[string]bool{
		"enabled:true,until:2020-01-01T00:00:00Z": true, "enabled:true,until:2999-01-01T00:00:00Z": false,
		"enabled:false,until:2020-01-01T00:00:00Z": false, "on": false,
	} {
		got := decode(t, "gateway/maintenance/c", value, spec.FormAuto)
		if (len(got.Notices) == 1) != told || told && !strings.Contains(got.Notices[0].Error(), `until "2020-01-01T00:00:00Z": is in the past, so no requests are refused: it is 2`) {
			t.Errorf("%s: %v", value, got.Notices)
		}
	}
}

func TestDecodeFaultPositions(t *testing.T) {
	for _, row := range []struct {
		value        string
		line, column int
	}{
		{"{\n  \"path\": \"/x\",\n  \"é\": 1, \"order\": \"a\",\n  \"cluster\": \"c\"\n}", 3, 3},
		{"{\n  \"path\": \"/x\",\n  \"cluster\": \"é\", \"order\": 1\n}", 3, 14},
		{"path: /x\ncluster: c\nhosts:\n- é .de\n", 4, 3},
		{"path=/é,cluster=c,order=x", 1, 25},
		{"path=/x,cluster=c,methods=[GET,x]", 1, 32},
		{"{\"path\": \"/x\",\n\"limits\": {\"maxConcurrent\": -1},\n\"cluster\": \"c\"}", 2, 29},
	} {
		_, err := spec.Decode("gateway/routes/x", []byte(row.value), spec.FormAuto)
		faults, ok := err.(spec.Faults)
		if !ok || faults[0].Line != row.line || faults[0].Column != row.column {
			t.Errorf("%s\ngot %#v, want %d:%d", row.value, err, row.line, row.column)
		}
	}
}

func TestDecodeReturnsReadableFields(t *testing.T) {
	got, err := spec.Decode("gateway/routes/R", []byte(`{"path":"/r","hosts":["a.example"],"timeout":"soon","fromTheFuture":1}`), spec.FormJSON)
	route, ok := got.Value.(*spec.Route)
	if err == nil || got.Key != "gateway/routes/r" || !ok || route.Path != "/r" || route.Hosts[0] != "a.example" {
		t.Errorf("got %+v, %v", got, err)
	}
}

// If a value can't be read, Decode returns only the key.
func TestDecodeWithoutReadableValue(t *testing.T) {
	for _, row := range []struct{ key, value, want string }{
		{"gateway/routes/R", `{"path":`, "gateway/routes/r"},
		{"gateway/routes/R", strings.Repeat(" ", spec.MaxValue+1), "gateway/routes/r"},
		{"gateway/routes/-r", `{}`, ""},
		{"gateway/route/r", `{}`, ""},
	} {
		got, err := spec.Decode(row.key, []byte(row.value), spec.FormJSON)
		if err == nil || got.Key != row.want || got.Value != nil || got.JSON != nil {
			t.Errorf("%s %.20s: got %+v, %v, want key %q alone", row.key, row.value, got, err, row.want)
		}
	}
}

func TestDecodeRefusesOtherForms(t *testing.T) {
	for _, row := range []struct {
		form        spec.Form
		value, want string
	}{
		{spec.FormJSON, "path=/x,cluster=c", "not valid JSON: invalid character 'p' looking for beginning of value"},
		{spec.FormJSON, "path: /x\ncluster: c\n", "not valid JSON: invalid character 'p' looking for beginning of value"},
		{spec.FormShorthand, "path: /x\ncluster: c\n", "shorthand is one line: write YAML or JSON instead"},
		{spec.FormShorthand, `{"path":"/x"}`, "is JSON, but shorthand was expected: name=value,name=value"},
		{spec.FormYAML, "path: /x\n- cluster\n", `not valid YAML: "-" does not match the entries above it: use the same indentation, and write name: value, or - value in a list`},
	} {
		_, err := spec.Decode("gateway/routes/x", []byte(row.value), row.form)
		first := ""
		if faults, ok := err.(spec.Faults); ok {
			first = faults[0].Error()
		}
		if want := "gateway/routes/x: " + row.want; first != want {
			t.Errorf("form %d %s\ngot  %s\nwant %s", row.form, row.value, first, want)
		}
	}
}

func TestDecodeLimitsInput(t *testing.T) {
	tooDeep := json.Unmarshal([]byte(strings.Repeat("[", 100_000)), new(any)) // its text depends on Go's version
	for _, row := range []struct {
		name, key, value, want string
	}{
		{"value", "gateway/routes/x", strings.Repeat(" ", spec.MaxValue+1), "value of 262145 bytes is larger than 262144"},
		{"free value", "app/x", strings.Repeat(" ", spec.MaxValue+1), "value of 262145 bytes is larger than 262144"},
		{"ephemeral value", "gateway/instances/a/b", strings.Repeat(" ", spec.MaxEphemeralValue+1), "value of 4097 bytes is larger than 4096"},
		{
			"value with a longer canonical form", "gateway/instances/a/b",
			"path=/" + strings.Repeat("é", 300) + ",address=http://a,description=" + strings.Repeat("\x01", 1000),
			"value of 7850 bytes is larger than 4096",
		},
		{"deep free JSON", "app/x", strings.Repeat("[", 201) + strings.Repeat("]", 201), "JSON that is nested 201 levels deep; the maximum is 200"},
		{
			"free JSON deeper than it can be read", "app/x", `{"a":` + strings.Repeat("[", 10_000) + strings.Repeat("]", 10_000) + "}",
			"JSON that is nested 10001 levels deep; the maximum is 200",
		},
		{"deep JSON", "gateway/routes/x", strings.Repeat("[", 100_000) + strings.Repeat("]", 100_000), "not valid JSON: " + tooDeep.Error()},
		{"deep JSON annotation", "gateway/routes/x", `{"x-a":` + strings.Repeat("[", 40) + strings.Repeat("]", 40) + "}", "nested deeper than 32 levels"},
		{"deep YAML", "gateway/routes/x", "a:\n " + strings.Repeat("[", 100_000), "nested deeper than 32 levels"},
		{"deep YAML list", "gateway/routes/x", "a:\n" + strings.Repeat("- ", 100_000), "nested deeper than 32 levels"},
		{"deep YAML blocks", "gateway/routes/x", deepBlocks(60), "nested deeper than 32 levels"},
		{"long shorthand", "gateway/routes/x", "path=/" + strings.Repeat("a", 16<<10), "shorthand of 16390 bytes is longer than 16384: write JSON instead"},
		{"deep shorthand", "gateway/routes/x", strings.Repeat("a.", 100) + "a=1", "nested deeper than 32 levels"},
		{"long name", "gateway/routes/x", strings.Repeat("a", 1000) + "=1,path=/,cluster=c", `unknown field "` + strings.Repeat("a", 64) + `…"; see agent config fields routes`},
	} {
		t.Run(row.name, func(t *testing.T) {
			_, err := spec.Decode(row.key, []byte(row.value), spec.FormAuto)
			if want := row.key + ": " + row.want; err == nil || err.Error() != want {
				t.Errorf("got %.200v, want %s", err, want)
			}
		})
	}
}

// Values that are not JSON, or that only look deeply nested, are accepted unchanged.
func TestFreeValuesAreAccepted(t *testing.T) {
	for _, value := range []string{
		strings.Repeat("[", 200) + strings.Repeat("]", 200),
		`["` + strings.Repeat("[", 300) + `\"` + strings.Repeat("{", 300) + `"]`,
		strings.Repeat("[", 300), strings.Repeat("[],", 300), "{\xff",
	} {
		if d, err := spec.Decode("app/x", []byte(value), spec.FormAuto); err != nil || string(d.JSON) != value {
			t.Errorf("%.40q: %.100q, %v", value, d.JSON, err)
		}
	}
}

func deepBlocks(levels int) string {
	var b strings.Builder
	for i := range levels {
		fmt.Fprintf(&b, "%sa:\n", strings.Repeat(" ", i))
	}
	return b.String()
}

func ExampleDecode() {
	route, err := spec.Decode("gateway/routes/Booking",
		[]byte("path=/booking/{**rest}, backends=http://127.0.0.1:5010, timeoutMs=1500"), spec.FormAuto)
	if err != nil {
		fmt.Println(err)
	}
	fmt.Println(route.Key, string(route.JSON))
	fmt.Println(route.Notices[0])

	_, err = spec.Decode("gateway/routes/booking", []byte("path=/booking/{**rest}, backend=http://127.0.0.1:5010"), spec.FormAuto)
	fmt.Println(err)
	// Output:
	// gateway/routes/booking {"backends":["http://127.0.0.1:5010"],"path":"/booking/{**rest}","timeout":"1.5s"}
	// gateway/routes/booking: gateway/routes/Booking is converted to lower case
	// gateway/routes/booking: unknown field "backend" (did you mean "backends"?); see agent config fields routes
}

func BenchmarkDecode(b *testing.B) {
	for name, form := range map[string]spec.Form{"json": spec.FormJSON, "yaml": spec.FormYAML} {
		value := []byte(booking)
		if form == spec.FormYAML {
			value = []byte("path: /booking/{**catch-all}\npathRemovePrefix: /booking\nbackends: [http://127.0.0.1:5010]\ntimeout: 5s\n")
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := spec.Decode("gateway/routes/booking", value, form); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkParseFiles reads 1,000 routes.
func BenchmarkParseFiles(b *testing.B) {
	var file strings.Builder
	file.WriteString("routes:\n")
	for i := range 1000 {
		fmt.Fprintf(&file, "  r%d:\n    path: /r%d/{**rest}\n    backends:\n    - http://10.0.0.1:80\n    - http://10.0.0.2:80\n", i, i)
	}
	for b.Loop() {
		if _, err := spec.ParseFiles(spec.Input{Name: "gateway.yaml", Data: []byte(file.String())}); err != nil {
			b.Fatal(err)
		}
	}
}

// A list with the maximum size and a fault in every item must not take quadratic time, which would be minutes.
func BenchmarkDecodeManyFaults(b *testing.B) {
	const item = `"a",`
	hosts := strings.Repeat(item, (spec.MaxValue-100)/len(item))
	value := []byte(`{"path":"/x","cluster":"c","hosts":[` + strings.TrimSuffix(hosts, ",") + `]}`)
	for b.Loop() {
		if _, err := spec.Decode("gateway/routes/x", value, spec.FormJSON); err == nil {
			b.Fatal("taken")
		}
	}
}
