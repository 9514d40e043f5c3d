package acme

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"slices"
	"strings"
	"testing"
)

// The expected values in this file are results of certmagic v0.25.6, with which earlier releases read and write the store.

func TestSegmentsOfKeys(t *testing.T) {
	for name, want := range map[string]string{
		"shop.example.com":    "shop.example.com",
		"*.example.com":       "wildcard_.example.com",
		" Ops+x@Example.com ": "ops_plus_x@example.com",
		"a b:c..d...e":        "a_b-cd.e",
		"a/../b\\c":           "abc",
		"bücher_1.example":    "bcher_1.example",
		"@all":                "@all",
		"2001:db8::1":         "2001-db8--1",
		"a./.b":               "a..b",
	} {
		if got := safe(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
	for directory, want := range map[string]string{
		"":                                 "acme-v02.api.letsencrypt.org-directory",
		"https://acme.zerossl.com/v2/DV90": "acme.zerossl.com-v2-dv90",
		"https://localhost:14000/dir/":     "localhost-14000-dir",
		"https://ca.internal":              "ca.internal",
		"https://ca.internal/":             "ca.internal",
		"https://[::1]:9000/acme/a%20b+c/directory?x=1": "--1-9000-acme-a_b_plus_c-directory",
		"https://u:p@CA.example//a\\b--":                "ca.example-a-b",
		"http://%zz/x":                                  "http-zzx",
	} {
		if got := authorityOf(&Config{Directory: directory}); got != want {
			t.Errorf("%q: got %q, want %q", directory, got, want)
		}
	}
}

func TestKindsOfNames(t *testing.T) {
	type kinds struct{ obtainable, public, internal bool }
	for name, want := range map[string]kinds{
		"shop.example.com": {true, true, false},
		"shop":             {true, true, false},
		"*.example.com":    {true, true, false},
		"*.com":            {true, false, false},
		"*":                {true, false, false},
		"a.*.com":          {false, false, false},
		"*.*.example.com":  {true, false, false},
		"a_b.example.com":  {true, true, false},
		"":                 {false, false, false},
		" ":                {false, false, false},
		".a.com":           {false, false, false},
		"a.com.":           {false, false, false},
		"a b.com":          {false, false, false},
		"a=b.com":          {false, false, false},
		"localhost":        {true, false, true},
		"LOCALHOST:80":     {true, false, true},
		"a.localhost":      {true, false, true},
		"a.local":          {true, false, true},
		"a.internal.":      {false, false, true},
		"a.home.arpa":      {true, false, true},
		"10.1.2.3":         {false, false, true},
		"172.32.0.1":       {false, true, false},
		"172.16.0.1:443":   {true, false, true},
		"192.168.1.1":      {false, false, true},
		"169.254.1.1":      {false, false, true},
		"0.0.1.1":          {false, false, true},
		"0.1.0.0":          {false, true, false},
		"127.0.0.2":        {false, false, true},
		"8.8.8.8":          {false, true, false},
		"[::1]":            {false, false, true},
		"[::1]:443":        {false, false, true},
		"::2":              {false, false, true},
		"fe80::1":          {false, false, true},
		"fd00::1":          {false, false, true},
		"2001:db8::1":      {false, true, false},
		"[2001:db8::1]":    {false, false, false},
		"::ffff:10.0.0.1":  {false, false, true},
		"::ffff:8.8.8.8":   {false, true, false},
	} {
		obtainable := Obtainable([]string{name}, "https://ca.internal")
		if got := (kinds{len(obtainable) == 1, isPublic(name), isInternal(name)}); got != want {
			t.Errorf("%q: got %+v, want %+v", name, got, want)
		}
	}
}

func TestFileOfAPrivateKey(t *testing.T) {
	const file = `-----BEGIN EC PRIVATE KEY-----
MHcCAQEEIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBoAoGCCqGSM49
AwEHoUQDQgAEb/A7lJJBzh2t1DUZ5pYOCoW0GmmgXDKBA6orzhWUyhY8T3U6Vb8B
3FP2wLDH7ueLQMb/fSWpbiKCuYnO9xwUSg==
-----END EC PRIVATE KEY-----
`
	key, _ := ecdsa.ParseRawPrivateKey(elliptic.P256(), bytes.Repeat([]byte{1}, 32))
	if got, err := encodeKey(key); string(got) != file {
		t.Errorf("got %s, %v, want %s", got, err, file)
	}
	if !key.Equal(decodeKey([]byte(file))) {
		t.Error("the file has another key")
	}
	for _, damaged := range []string{"", strings.Replace(file, "MHcC", "AAAA", 1)} {
		if decodeKey([]byte(damaged)) != nil {
			t.Errorf("%q has a key", damaged)
		}
	}
}

func TestStoredFiles(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		l.start(a.config("*.example.com"))
		var got []string
		for entry := range l.store.View().Under("cluster/acme") {
			got = append(got, strings.Replace(string(entry.Key), a.name, "ca", 1))
		}
		want := []string{
			"cluster/acme/acme/ca-dir/users/ops_plus_x@example.com/ops_plus_x.json",
			"cluster/acme/acme/ca-dir/users/ops_plus_x@example.com/ops_plus_x.key",
			"cluster/acme/certificates/ca-dir/wildcard_.example.com/wildcard_.example.com.crt",
			"cluster/acme/certificates/ca-dir/wildcard_.example.com/wildcard_.example.com.json",
			"cluster/acme/certificates/ca-dir/wildcard_.example.com/wildcard_.example.com.key",
		}
		if !slices.Equal(got, want) {
			t.Errorf("the keys are %q, want %q", got, want)
		}
		described, _ := l.load(l.store.View(), certificateKey(authorityOf(a.config()), "*.example.com")+".json")
		if want := `{"sans":["*.example.com"],"issuer_data":{"url":"https://`; !strings.HasPrefix(string(described), want) {
			t.Errorf("the metadata is %s, want it to begin with %s", described, want)
		}
	})
}
