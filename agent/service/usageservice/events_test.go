package usageservice

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/limit/usage"
	"grapevine/gateway/spec"
)

func TestEventsHideVariables(t *testing.T) {
	for url, value := range map[string]string{"${AUTH}": "http://Private.test/verify", "${AUTH}/verify": "http://private.test", "http://${AUTH}.test/a?b": "private"} {
		t.Setenv("AUTH", value)
		file, err := spec.ParseFiles(spec.Input{Name: "a.yaml", Data: fmt.Appendf(nil, "routes: {r: {path: /, respond: {}, forwardAuth: {url: %q}}}", url)})
		if err != nil {
			t.Fatal(err)
		}
		batch := &usage.Batch{Callers: []usage.Caller{{Kind: usage.Consumer, Name: "ann", Realm: "http://private.test"}}}
		if text := fmt.Sprint(eventOf(batch, time.Now(), file.HideVariables().Replace)); strings.Contains(text, "private") || !strings.Contains(text, "${AUTH}") {
			t.Errorf("%s: got %s", url, text)
		}
	}
}
