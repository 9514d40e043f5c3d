package spec_test

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"grapevine/gateway/spec"
)

// utf16Text encodes a text in UTF-16 with a byte order mark, as PowerShell does.
func utf16Text(order binary.AppendByteOrder, text string) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// docsRoute is a file that TestCommonFileFormatting formats in different ways.
const docsRoute = "routes:\n  docs:\n    path: /docs/{**page}\n    backends: [http://10.1.1.1:81]\n"

// The formatting habits of users, editors and templates must not change the meaning of a file.
func TestCommonFileFormatting(t *testing.T) {
	const want = `{"backends":["http://10.1.1.1:81"],"path":"/docs/{**page}"}`
	for name, input := range map[string]spec.Input{
		"a separator at the end":           yaml("f.yaml", docsRoute+"---\n"),
		"a separator at both ends":         yaml("f.yaml", "---\n"+docsRoute+"---\n"),
		"a comment between two separators": yaml("f.yaml", "---\n# made from a template\n---\n"+docsRoute+"---\n# the end\n"),
		"an empty document at the start":   yaml("f.yaml", "...\n---\n"+docsRoute+"...\n---\n...\n"),
		"null between separators":          yaml("f.yaml", "---\nnull\n---\n"+docsRoute),
		"Windows line endings":             yaml("f.yaml", strings.ReplaceAll(docsRoute, "\n", "\r\n")),
		"old Mac line endings":             yaml("f.yaml", strings.ReplaceAll(docsRoute, "\n", "\r")),
		"UTF-8 with a byte order mark":     yaml("f.yaml", "\ufeff"+docsRoute),
		"little-endian UTF-16":             yaml("f.yaml", utf16Text(binary.LittleEndian, docsRoute)),
		"big-endian UTF-16":                yaml("f.yaml", utf16Text(binary.BigEndian, docsRoute)),
		"a plain URL in brackets":          yaml("f.yaml", "routes: {docs: {path: '/docs/{**page}', backends: [http://10.1.1.1:81]}}\n"),
		"a plain URL in braces":            yaml("f.yaml", "routes: {docs: {path: '/docs/{**page}', backends: [\n  http://10.1.1.1:81,\n]}}\n"),
		"comments and a last comma in JSON": yaml("f.json", "// of the docs\n"+
			`{"routes": {"docs": {"path": "/docs/{**page}", /* one */ "backends": ["http://10.1.1.1:81",],},}, }`),
	} {
		t.Run(name, func(t *testing.T) {
			if got := string(spec.Encode(parse(t, input).Routes["docs"])); got != want {
				t.Errorf("%q\ngot  %s\nwant %s", input.Data, got, want)
			}
		})
	}
}

func TestTrailingSeparatorInFile(t *testing.T) {
	got := decode(t, "gateway/routes/docs", "path: /docs\ncluster: docs\n---\n", spec.FormYAML)
	if want := `{"cluster":"docs","path":"/docs"}`; string(got.JSON) != want {
		t.Errorf("got %s, want %s", got.JSON, want)
	}
}

func TestCommonValueFormatting(t *testing.T) {
	for _, row := range []struct{ key, value, want string }{
		{"gateway/routes/a", "path: /a\ncluster: c\nenabled: TRUE\nrequireAuth: False\n", `{"cluster":"c","enabled":true,"path":"/a"}`},
		{"gateway/routes/a", `{"Path":"/a","Cluster":"c","Enabled":"True","Order":"-5","TimeoutMs":"2500"}`, `{"cluster":"c","enabled":true,"order":-5,"path":"/a","timeout":"2.5s"}`},
		{"gateway/routes/a", "path: /a\ncluster: c\nlimits:\n  maxBodyBytes: 25 MiB\ntimeout: 1m 30 s\n", `{"cluster":"c","limits":{"maxBodyBytes":"25MiB"},"path":"/a","timeout":"1m30s"}`},
		{"gateway/routes/a", "path: /a\ncluster: c\nhosts: [Öl.example, '*.straße.example']\n", `{"cluster":"c","hosts":["xn--l-0ga.example","*.xn--strae-oqa.example"],"path":"/a"}`},
		{"gateway/routes/a", "path=/a,backends=http://öl.example:81", `{"backends":["http://xn--l-0ga.example:81"],"path":"/a"}`},
		{"gateway/routes/a", "path=/a,backends=http://10.1.1.1:81,https://b.example,http://[::1]:5", `{"backends":["http://10.1.1.1:81","https://b.example","http://[::1]:5"],"path":"/a"}`},
		{"gateway/routes/a", "path=/a,methods=PUT, PATCH,clients=[10.0.0.0/8],fd00::/8,192.168.0.0/16,cluster=c,", `{"clients":["10.0.0.0/8","fd00::/8","192.168.0.0/16"],"cluster":"c","methods":["PUT","PATCH"],"path":"/a"}`},
		{"gateway/routes/a", `{"path":"/a","cluster":"c","order":-5.0,"timeoutMs":2500.00,"limits":{"maxBodyBytes":4096.0}}`, `{"cluster":"c","limits":{"maxBodyBytes":"4KiB"},"order":-5,"path":"/a","timeout":"2.5s"}`},
		{"gateway/clusters/a", "destinations: {b: \"http://10.1.1.1:81\"}\nhealth: {passive: {failureStatus: [503.0]}}", `{"destinations":{"b":{"address":"http://10.1.1.1:81"}},"health":{"passive":{"failureStatus":["503"]}}}`},
		{"gateway/maintenance", "enabled: yes\nuntil: 2095-03-01 06:30:00Z\n", `{"enabled":true,"until":"2095-03-01T06:30:00Z"}`},
		{"gateway/maintenance", "enabled=on,until=2095-03-01 06:30 +02:00", `{"enabled":true,"until":"2095-03-01T04:30:00Z"}`},
		{"gateway/maintenance", "enabled=on,until=2095-03-01T06:30:00+0200", `{"enabled":true,"until":"2095-03-01T04:30:00Z"}`},
		{"gateway/maintenance", "enabled=on,until=2095-03-01 06:30:00 UTC", `{"enabled":true,"until":"2095-03-01T06:30:00Z"}`},
	} {
		got, err := spec.Decode(row.key, []byte(row.value), spec.FormAuto)
		if err != nil || string(got.JSON) != row.want {
			t.Errorf("%s\ngot  %s, %v\nwant %s", row.value, got.JSON, err, row.want)
		}
	}
}

// A space is allowed between a number and its unit, but not within a number.
func TestSpacesSeparateNumbers(t *testing.T) {
	for _, value := range []string{"timeout: 1 5s", "limits: {maxBodyBytes: 10 000}", "limits: {maxBodyBytes: 1 0MB}"} {
		if got, err := spec.Decode("gateway/routes/a", []byte("path: /a\ncluster: c\n"+value), spec.FormYAML); err == nil {
			t.Errorf("%s was accepted: %s", value, got.JSON)
		}
	}
}

// Stored values that the first release accepted remain valid, even if they can't be written any more.
func TestStoredValuesStayValid(t *testing.T) {
	const stored = `{"cluster":"c","headers":[{"name":"X-A","value":"b\n"}],"methods":["GET|PUT"],"path":"/a%C2%A0","transforms":{"request":{"remove":["X-Gateway-Attempt"]}}}`
	if _, err := spec.Decode("gateway/routes/a", []byte(stored), spec.FormJSON); err == nil {
		t.Error("Decode accepts it")
	}
	got, err := spec.DecodeStored("gateway/routes/a", []byte(stored))
	if err != nil || string(got.JSON) != stored || len(got.Notices) != 3 {
		t.Errorf("got %s, %v, with notices %v", got.JSON, err, got.Notices)
	}
}

func TestNoticeAboutSimilarKeys(t *testing.T) {
	for key, meant := range map[string]string{
		"maintenance": "gateway/maintenance", "routes/Docs": "gateway/routes/docs", "route/docs": "gateway/routes/docs",
		"gatway/routes/docs": "gateway/routes/docs", "gateways/maintenance": "gateway/maintenance",
		"gatewya/cluster/c": "gateway/clusters/c", "config/timeouts": "gateway/config/timeouts", "maintenence/docs": "gateway/maintenance/docs",
		"app/routes": "", "app/greeting": "", "routes": "", "config/app": "", "gate/open": "", "a": "", "": "", "/": "",
	} {
		want := []spec.Fault(nil)
		if meant != "" {
			want = []spec.Fault{{Key: key, Problem: "is a free key, which the gateway does not read (did you mean " + meant + "?)"}}
		}
		if got := decode(t, key, "on", spec.FormAuto); !slices.Equal(got.Notices, want) || string(got.JSON) != "on" {
			t.Errorf("%q: got %v, want %v", key, got.Notices, want)
		}
	}
}

func TestLineBreakInQuotesIsSpace(t *testing.T) {
	const file = "routes:\n  gone:\n    path: /gone\n    respond:\n      body: \"Gone: see\n        the new place.\n\n        Bye.\"\n"
	for _, text := range []string{file, strings.ReplaceAll(file, "\n", "\r\n")} {
		if got := parse(t, yaml("f.yaml", text)).Routes["gone"].Respond.Body; got != "Gone: see the new place.\nBye." {
			t.Errorf("%q\ngot %q", text, got)
		}
	}
}

// Faults after a comment are reported at the right line and column.
func TestFaultPositionsAfterJSONComments(t *testing.T) {
	_, err := spec.ParseFiles(yaml("f.json", "{ // ä\n  /* ö */ \"rutes\": {},\n}\n"))
	if want := `f.json:2:11: unknown field "rutes" (did you mean "routes"?); see agent config fields`; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestYAMLInJSONFileIsReported(t *testing.T) {
	for _, data := range []string{"routes: {}\n", "# of the docs\n---\nroutes:\n"} {
		_, err := spec.ParseFiles(yaml("f.json", data))
		if want := "f.json:1:1: not valid JSON: this looks like YAML, whose files end in .yaml"; err == nil || err.Error() != want {
			t.Errorf("%q: got %v, want %s", data, err, want)
		}
	}
}

func TestOtherEncodingIsReported(t *testing.T) {
	_, err := spec.ParseFiles(yaml("f.yaml", "node:\n  name: b\xfcro\n"))
	if want := "f.yaml:2:10: is not UTF-8: save the file as UTF-8"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestUTF16WithoutByteOrderMarkIsRefused(t *testing.T) {
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		data := utf16Text(order, docsRoute)[2:]
		if _, err := spec.ParseFiles(yaml("f.yaml", data)); err == nil {
			t.Errorf("%s: it is read as a configuration", order)
		}
		if _, err := spec.Text([]byte(data)); err == nil {
			t.Errorf("%s: it is read as text", order)
		}
	}
}

// Reading eight times as many routes takes about eight times the memory, with and
// without faults. If the memory grew with the square, it would take 64 times as much.
func TestMemoryGrowsLinearly(t *testing.T) {
	for name, route := range map[string]string{
		"names":  "  r%d:\n",
		"faults": "  r%d:\n    path: r%[1]d\n    backend: http://10.0.0.1:80\n",
	} {
		small, large := bytesToParse(route, 500), bytesToParse(route, 4000)
		if large > 12*small {
			t.Errorf("%s: %d bytes for 500 entries, %d for 4000", name, small, large)
		}
	}
}

// bytesToParse returns how much memory is allocated to read a file of count routes.
func bytesToParse(route string, count int) uint64 {
	var file strings.Builder
	file.WriteString("routes:\n")
	for i := range count {
		fmt.Fprintf(&file, route, i)
	}
	input := yaml("f.yaml", file.String())
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _ = spec.ParseFiles(input)
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
