package apitoken

// Covers reports whether the token may use a key, or all keys under a prefix.
func (t Token) Covers(key string) bool { return t.scope().Covers(key) }
