package followers

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/kv"
)

func TestOptionalFieldsAreOmitted(t *testing.T) {
	const (
		window  = `{"enabled":true,"hold":"5s","endStreams":true,"maxHeld":9}`
		breaker = `{"resilience":{"circuitBreaker":{"nextTrialAfter":"1s"},"timeout":"2s"}}`
		retry   = `{"profile":"resilient","retry":{}}`
	)
	for _, c := range []struct {
		level            int
		key, value, want string
	}{
		{5, "gateway/maintenance/shop", window, `{"enabled":true}`},
		{6, "gateway/maintenance", window, `{"enabled":true,"hold":"5s"}`},
		{7, "gateway/maintenance/shop", window, `{"enabled":true,"endStreams":true,"hold":"5s"}`},
		{8, "gateway/maintenance/shop", window, window},
		{7, "gateway/maintenance", `{"maxHeld":9,"reason":"a <b> & c"}`, `{"reason":"a <b> & c"}`},
		{7, "gateway/clusters/shop", `{"loadBalancing":"auto","http2":"auto"}`, `{"http2":"auto"}`},
		{7, "gateway/clusters/shop", `{"loadBalancing":"hash","useDefaults":false}`, `{"loadBalancing":"hash"}`},
		{7, "gateway/clusters/shop", breaker, `{"resilience":{"circuitBreaker":{},"timeout":"2s"}}`},
		{8, "gateway/clusters/shop", breaker, breaker},
		{8, "gateway/config/defaults", retry, `{"profile":"resilient"}`},
		{9, "gateway/config/defaults", retry, retry},
		{0, "gateway/routes/shop", `{"hold":"5s","inheritAccess":true}`, `{"hold":"5s","inheritAccess":true}`},
		{0, "gateway/clusters/shop", `no JSON`, `no JSON`},
	} {
		if got := For(c.level, kv.Entry{Key: kv.Key(c.key), Value: []byte(c.value)}); string(got.Value) != c.want {
			t.Errorf("%s at level %d: got %s, want %s", c.key, c.level, got.Value, c.want)
		}
	}
}

// The tag would have no effect in a type that optional doesn't reach.
func TestEachTagOmitHasAnEffect(t *testing.T) {
	reached := map[string]bool{}
	for _, all := range optional {
		for _, o := range all {
			reached[o.Field[strings.LastIndex(o.Field, ".")+1:]] = true
		}
	}
	files, _ := filepath.Glob("../../gateway/spec/*.go")
	tags := 0
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(source)) {
			_, tag, _ := strings.Cut(line, "`json:\"")
			if !strings.Contains(tag, `omit:"true"`) {
				continue
			}
			tags++
			if name, _, _ := strings.Cut(tag, ","); !reached[name] {
				t.Errorf("%s: %s needs the tag since, and its kind of key needs a row in optional", file, name)
			}
			if !strings.Contains(tag, `access:"none"`) {
				t.Errorf("%s: %s affects access, and so must not be omitted", file, tag)
			}
		}
	}
	if tags == 0 {
		t.Error("no field has the tag")
	}
}
