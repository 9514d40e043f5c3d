package credentials

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/subtle"
	"encoding/base64"
	"strings"

	"golang.org/x/crypto/bcrypt"

	"grapevine/gateway/spec"
)

// isPassword reports whether hash, a valid spec.PasswordHash, is the hash of password.
func isPassword(hash, password string) (ok bool) {
	switch {
	case strings.HasPrefix(hash, "{SHA}"):
		sum := sha1.Sum([]byte(password))
		ok = subtle.ConstantTimeCompare([]byte(hash), []byte("{SHA}"+base64.StdEncoding.EncodeToString(sum[:]))) == 1
	case strings.HasPrefix(hash, "$apr1$"):
		ok = subtle.ConstantTimeCompare([]byte(hash), []byte(apr1(password, strings.Split(hash, "$")[2]))) == 1
	default:
		ok = bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	}
	if !ok && spec.PasswordHash(hash).IsWeak() {
		// A fast rejection would speed up guessing, and reveal that the name exists.
		isPassword(randomHash(), password)
	}
	return ok
}

// apr1 returns Apache's variant of MD5-crypt, which is the default of htpasswd.
func apr1(password, salt string) string {
	const prefix, digits = "$apr1$", "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	sum := md5.Sum([]byte(password + salt + password))
	text := []byte(password + prefix + salt)
	for i := range len(password) {
		text = append(text, sum[i%md5.Size])
	}
	for bits := len(password); bits > 0; bits >>= 1 {
		text = append(text, [2]byte{password[0], 0}[bits&1])
	}
	sum = md5.Sum(text)
	for round := range 1000 {
		ends := [2][]byte{sum[:], []byte(password)}
		text = append(text[:0], ends[round&1]...)
		if round%3 != 0 {
			text = append(text, salt...)
		}
		if round%7 != 0 {
			text = append(text, password...)
		}
		sum = md5.Sum(append(text, ends[1-round&1]...))
	}
	hash := []byte(prefix + salt + "$")
	for _, group := range [][]int{{0, 6, 12}, {1, 7, 13}, {2, 8, 14}, {3, 9, 15}, {4, 10, 5}, {11}} {
		bits := 0
		for _, i := range group {
			bits = bits<<8 | int(sum[i])
		}
		for range len(group) + 1 {
			hash, bits = append(hash, digits[bits&63]), bits>>6
		}
	}
	return string(hash)
}
