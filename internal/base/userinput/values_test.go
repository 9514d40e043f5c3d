package userinput_test

import (
	"strings"
	"testing"

	"grapevine/internal/base/userinput"
)

func TestLargeConfigurationsAreNotTooDense(t *testing.T) {
	const routes = 100_000
	for name, text := range map[string]string{
		"block":       "routes:\n" + strings.Repeat("  r12345:\n    path: /1\n    methods:\n    - GET\n    - PUT\n", routes),
		"one line":    "routes: {" + strings.Repeat("r12345: {path: /1,methods: [GET,PUT,POST,HEAD],respond: {status: 200}},", routes) + "}",
		"JSON":        `{"routes":{` + strings.Repeat(`"r12345":{"path":"/1","methods":["GET","PUT"],"cluster":"a"},`, routes) + `"a":{}}}`,
		"JSON text":   `{"body":"` + strings.Repeat(`\",[`, 1<<20) + `"}`,
		"largest key": "a: [" + strings.Repeat("1,", 128<<10) + "]",
	} {
		if _, line := userinput.CountValues([]byte(text)); line != 0 {
			t.Errorf("%s: too dense in line %d", name, line)
		}
	}
}

func TestOtherTextDoesNotMakeUpForShortValues(t *testing.T) {
	comment := "#" + strings.Repeat("x", 4<<20) + "\n"
	if _, line := userinput.CountValues([]byte(comment + "a: [" + strings.Repeat("1,", 400_000) + "]\n" + comment)); line != 2 {
		t.Errorf("got line %d, want 2", line)
	}
}
