package userinput

import (
	"testing"
)

func TestOf(t *testing.T) {
	for data, want := range map[string]string{
		"s3cret": "s3cret", "s3cret \n\n": "s3cret", "\ufeffs3cret\r\n": "s3cret", "\r\n\ts3 cret\t\r\n \r\n": "s3 cret", " \n": "", " \xff\n": " \xff\n",
		"\xff\xfes\x003\x00\r\x00\n\x00": "s3", "\ufffd\ufffd\x00s\x003\x00\r\x00": "s3", "\xff\xfe\x01\x00\n": "\xff\xfe\x01\x00\n",
	} {
		if got := SecretText([]byte(data)); got != want {
			t.Errorf("%q: got %q, want %q", data, got, want)
		}
	}
}
