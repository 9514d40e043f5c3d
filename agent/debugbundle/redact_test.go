package debugbundle

import (
	"fmt"
	"strings"
	"testing"
)

func TestMessagesAreRedacted(t *testing.T) {
	t.Setenv("DNS_API_TOKEN", "swordfish")
	r := newRedactor(strings.NewReplacer())
	r.public["shop"] = true
	r.hide("Bearer hunter2")
	r.finish()
	for text, want := range map[string]string{
		`dial tcp 10.0.0.1:80: connection refused`: `dial tcp 10.0.0.1:80: connection refused`,
		`route "shop": header "a \"b\"" is bad`:    `route "shop": header "[redacted]" is bad`,
		`cut off: "abc`:                            `cut off: "[redacted]"`,
		`the provider refused hunter2`:             `the provider refused [redacted]`,
		`exit status 1: swordfish is wrong`:        `exit status 1: [redacted] is wrong`,
		`POST https://me:pw@h.example/a/b failed`:  `POST https://h.example/[redacted] failed`,
		`http://a:1,http://b:2`:                    `http://a:1,http://b:2`,
		`http://a:1,http://b:2/abc`:                `http://a:1,http:/[redacted]`,
		`GET /health?key=abc failed`:               `GET /health?[redacted] failed`,
		`token 9f86d081884c7d65 has expired`:       `token [redacted] has expired`,
		"a.yaml:3:5: abc is unknown\nabc":          `a.yaml:3:5: [redacted]`,
	} {
		if got := r.text(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestReferencesToEventsAreKept(t *testing.T) {
	r := newRedactor(strings.NewReplacer())
	r.finish()
	const id = "kc6au6ozyozkzr2itk6sh5pacv"
	for name, want := range map[string]string{"open": id, "resolves": id, "nodeId": id, "error": redacted} {
		if got := r.field(name, id, privateFields); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestLogKeepsLatestLines(t *testing.T) {
	var l Log
	for i := range maxLogLines + 5 {
		fmt.Fprint(&l, i)
	}
	l.Write(make([]byte, maxLogLine+1))
	if len(l.lines) != maxLogLines || l.lines[0] != "6" || !strings.Contains(l.lines[maxLogLines-1], "left out") {
		t.Errorf("%d lines, from %.40q to %.40q", len(l.lines), l.lines[0], l.lines[len(l.lines)-1])
	}
}
