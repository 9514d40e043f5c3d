package login

import (
	"strings"
	"testing"

	"grapevine/gateway/exchange"
)

func TestOnlyTheLogoutTokenMustBeClear(t *testing.T) {
	for form, want := range map[string]string{
		"logout_token=a&note=1;2&b=50%":     "a",
		"logout_token=a&b=1;logout_token=c": "",
		"logout_token=a&logout_token=%":     "",
	} {
		got, err := readLogoutToken(&exchange.Request{Body: strings.NewReader(form)})
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q and %v, want %q", form, got, err, want)
		}
	}
}
