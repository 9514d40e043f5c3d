package protected

import (
	"bytes"
	"crypto/x509/pkix"
	"encoding/asn1"
	"io"

	"grapevine/internal/base/userinput"
)

// maxKeyFile is the size of the largest file from which package certs reads a key.
const maxKeyFile = 1 << 20

// hasPrivateKey reports whether a file has a private key in one of the formats of package certs, or can't be read. Unlike that
// package, it also recognizes damaged keys, and needs no password.
func hasPrivateKey(content io.ReaderAt, size int64) bool {
	if size > maxKeyFile {
		return false
	}
	data := make([]byte, size)
	if _, err := content.ReadAt(data, 0); err != nil {
		return true
	}
	data = userinput.AsUTF8(data)
	return bytes.Contains(data, []byte("PRIVATE KEY-----")) || beginsWithVersion(data) || isEncryptedPKCS8(data)
}

// beginsWithVersion recognizes PKCS#1, PKCS#8, PKCS#12 and SEC 1, which are ASN.1 sequences that begin with a small integer.
// Certificates are not. Package asn1 would reject the indefinite lengths that PKCS#12 allows.
func beginsWithVersion(data []byte) bool {
	const tagSequence, longForm = 0x30, 0x80
	if len(data) < 2 || data[0] != tagSequence {
		return false
	}
	header := 2
	if data[1] > longForm {
		header += int(data[1] - longForm)
	}
	return header < len(data) && bytes.HasPrefix(data[header:], []byte{asn1.TagInteger, 1})
}

// isEncryptedPKCS8 recognizes an EncryptedPrivateKeyInfo (RFC 5958 §3).
func isEncryptedPKCS8(data []byte) bool {
	var key struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	_, err := asn1.Unmarshal(data, &key)
	return err == nil
}
