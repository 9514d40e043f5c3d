package apitoken_test

import (
	"strings"
	"testing"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/kv"
)

// The error is logged.
func TestErrorHasNoPartOfAMistypedToken(t *testing.T) {
	text, _ := apitoken.New(apitoken.Token{Name: "ci"})
	secret := strings.TrimPrefix(text, "gva1.ci.")
	for _, typo := range []string{
		text + ".", text + ".x", text + text, text + " " + text, text + "." + secret, "gva1.ci" + secret + ".", "gva1." + secret + ".ci",
		"gva1.ci." + secret[:20] + "." + secret[20:], text[1:],
	} {
		if _, err := apitoken.Find(kv.View{}, typo, time.Now()); err == nil || strings.Contains(err.Error(), secret[:6]) {
			t.Errorf("%s: %v", typo, err)
		}
	}
}
