package identity

import "testing"

func TestNames(t *testing.T) {
	names := NewNames("X-User-Id", "Remote_User", "X-Acme-*", "")
	for _, row := range []struct {
		field           string
		has, misspelled bool
	}{
		{"X-User-Id", true, false},
		{"x-user-ID", true, false},
		{"X_User_Id", true, true},
		{"x_user-id", true, true},
		{"X.User.Id", true, true}, // lighttpd, for CGI and FastCGI
		{"x+user!id", true, true},
		{"X-User-Ids", false, false},
		{"X-User-I", false, false},
		{"XUser-Id", false, false},
		{"remote_user", true, false},
		{"Remote-User", true, true},
		{"X-Acme-", true, false},
		{"X-Acme-Role", true, false},
		{"x_acme_role", true, true},
		{"X-Acme-My_Role", true, true},
		{"X-Acme", false, false},
		{"", false, false},
		{"Accept", false, false},
	} {
		if got := names.Has([]byte(row.field)); got != row.has {
			t.Errorf("Has(%q) is %t", row.field, got)
		}
		if got := names.Misspells([]byte(row.field)); got != row.misspelled {
			t.Errorf("Misspells(%q) is %t", row.field, got)
		}
	}
}
