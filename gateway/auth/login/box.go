package login

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"sync/atomic"
)

// encoding is strict, so that each value has exactly one form.
var encoding = base64.RawURLEncoding.Strict()

// box encrypts and authenticates the content of cookies.
type box struct{ keys atomic.Pointer[[]cipher.AEAD] }

func (b *box) useRandomKey() {
	var key [32]byte
	rand.Read(key[:])
	b.use([][32]byte{key})
}

func (b *box) use(keys [][32]byte) {
	ciphers := make([]cipher.AEAD, len(keys))
	for i, key := range keys {
		block, err := aes.NewCipher(key[:])
		if err != nil { // fails only for another length
			panic(err)
		}
		if ciphers[i], err = cipher.NewGCMWithRandomNonce(block); err != nil {
			panic(err)
		}
	}
	b.keys.Store(&ciphers)
}

// seal encrypts a text for one purpose, and encodes it for a cookie.
func (b *box) seal(purpose string, text []byte) string {
	return encoding.EncodeToString((*b.keys.Load())[0].Seal(nil, nil, text, []byte(purpose)))
}

// open returns a text that was sealed for the same purpose. first reports whether it was encrypted with the first key.
// It returns nil for any other value.
func (b *box) open(purpose string, sealed []byte) (text []byte, first bool) {
	ciphertext := make([]byte, encoding.DecodedLen(len(sealed)))
	n, err := encoding.Decode(ciphertext, sealed)
	if err != nil {
		return nil, false
	}
	for i, key := range *b.keys.Load() {
		if text, err := key.Open(nil, nil, ciphertext[:n], []byte(purpose)); err == nil {
			return text, i == 0
		}
	}
	return nil, false
}
