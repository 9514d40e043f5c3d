package credentials

import "testing"

// The hashes are from openssl passwd -apr1 and openssl sha1.
func TestFormatsOfHtpasswd(t *testing.T) {
	for hash, password := range map[string]string{
		"$apr1$r31abcde$9JvXP2WP.lqEfqAWt6uod/": "a",
		"$apr1$r31abcde$SZEN.U5sWGGNcv9YsUrqI.": "secret",
		"$apr1$r31abcde$DtK7M/azNRa/vgJyoyqeK/": "a password of more than sixteen bytes é",
		secretHash:                              "secret",
	} {
		if !isPassword(hash, password) {
			t.Errorf("%s is not the hash of %q", hash, password)
		}
	}
	if isPassword("$apr1$r31abcde$SZEN.U5sWGGNcv9YsUrqI.", "Secret") || isPassword(secretHash, "Secret") {
		t.Error("a wrong password is accepted")
	}
}
