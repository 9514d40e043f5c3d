package announcecmd

import (
	"cmp"
	"os"
	"sync"

	"grapevine/internal/base/userinput"
)

// token reads the token, and returns a function that follows its file. It returns nil if no flag names a file.
func (f *announceFlags) token() func() string {
	if !f.given("token-file") && !f.given("api-token-file") {
		return nil
	}
	own := &tokenFile{name: f.String("token-file"), last: f.file("token-file")}
	forAPI := &tokenFile{name: f.String("api-token-file"), last: f.file("api-token-file")}
	return func() string { return cmp.Or(own.read(), forAPI.read()) }
}

type tokenFile struct {
	name string

	mu   sync.Mutex // guards last
	last string
}

// read returns the last token that the file has had. A file that is being replaced may be missing or empty, and a pipe
// can be read only once.
func (f *tokenFile) read() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if info, err := os.Stat(f.name); err != nil || !info.Mode().IsRegular() {
		return f.last
	}
	if data, err := userinput.ReadFile(f.name, userinput.Credential); err == nil {
		f.last = cmp.Or(userinput.SecretText(data), f.last)
	}
	return f.last
}
