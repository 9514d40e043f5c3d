package bom_test

import (
	"testing"

	"grapevine/internal/base/bom"
)

func TestDecode(t *testing.T) {
	for _, row := range []struct {
		data, want string
		wasUTF16   bool
	}{
		{"", "", false},
		{"a\xff", "a\xff", false},
		{"\ufeffa", "a", false},
		{"\xff\xfe", "", true},
		{"\xff\xfea\x00\xe4\x00", "aä", true},
		{"\xfe\xff\x00a\xd8\x3c\xdf\x47", "a🍇", true},
		{"\xfe\xff\xd8\x3c\x00a", "\ufffda", true},
		{"\xff\xfea\x00\n", "a", true},
	} {
		if got, wasUTF16 := bom.Decode([]byte(row.data)); string(got) != row.want || wasUTF16 != row.wasUTF16 {
			t.Errorf("%+v: got %q, %t", row, got, wasUTF16)
		}
	}
}
