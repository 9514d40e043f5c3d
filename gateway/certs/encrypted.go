package certs

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"hash"

	"golang.org/x/crypto/scrypt"
	"software.sslmate.com/src/go-pkcs12"
)

const (
	givePassword = "give a file with the password (--password-file, or passwordFile in a configuration file), or "
	decryptKey   = "decrypt it with `openssl pkey -in KEY -out plain.pem`, and use plain.pem"
	convertP12   = "convert it with `openssl pkcs12 -in FILE -nodes -out plain.pem`, and use plain.pem"
)

var (
	errLockedKey    = errors.New("the private key is encrypted")
	errLockedPKCS12 = errors.New("the PKCS#12 file has a password")

	errPKCS12   = errors.New("the PKCS#12 file can't be read")
	errOtherDER = errors.New("the file is neither a certificate nor a key in DER, and is not PKCS#12")

	errNoPassword  = fmt.Errorf("%w: %s", errLockedKey, givePassword+decryptKey)
	errKeyPassword = fmt.Errorf("%w, and the password is wrong: correct the password file", errLockedKey)
	errKeyDamaged  = errors.New("the encrypted private key is damaged: copy the whole file again")
)

func (m *material) readPKCS12(data []byte) error {
	if err := m.spend(iterations(data, 0)); err != nil {
		return fmt.Errorf("the PKCS#12 file %w: %s", err, convertP12)
	}
	key, certs, err := decodePKCS12(data, m.password)
	if err != nil && m.password != "" { // the password may be meant for other files
		if k, c, e := decodePKCS12(data, ""); e == nil {
			key, certs, err = k, c, nil
		}
	}
	switch {
	case errors.Is(err, pkcs12.ErrIncorrectPassword) && m.password == "":
		return fmt.Errorf("%w: %s", errLockedPKCS12, givePassword+convertP12)
	case errors.Is(err, pkcs12.ErrIncorrectPassword):
		return fmt.Errorf("%w, and the given password is wrong: correct the password file", errLockedPKCS12)
	case err != nil && !isPKCS12(data):
		return errOtherDER
	case err != nil:
		return fmt.Errorf("%w (%w): %s", errPKCS12, err, convertP12)
	}
	if err := m.addCertificates(certs); err != nil || key == nil {
		return err
	}
	return m.addPrivate(signerOf(key))
}

// isPKCS12 reports whether data begins like a PFX of version 3 (RFC 7292 §4).
func isPKCS12(data []byte) bool {
	return bytes.HasPrefix(contentOf(data, tagSequence), []byte{2, 1, 3})
}

// decodePKCS12 returns no key for a trust store of Java, which cert-manager puts beside the certificate.
func decodePKCS12(data []byte, password string) (key any, certs []*x509.Certificate, err error) {
	key, leaf, chain, err := pkcs12.DecodeChain(data, password)
	if err == nil {
		return key, append([]*x509.Certificate{leaf}, chain...), nil
	}
	if !errors.Is(err, pkcs12.ErrIncorrectPassword) {
		if certs, e := pkcs12.DecodeTrustStore(data, password); e == nil {
			return nil, certs, nil
		}
	}
	return nil, nil, err
}

// readEncryptedPEM adds a key in OpenSSL's older format, which has the header Proc-Type (RFC 1421).
func (m *material) readEncryptedPEM(block *pem.Block) error {
	if m.password == "" {
		return errNoPassword
	}
	//lint:ignore SA1019 the format is weak, but users have such files, and nobody else learns whether decryption fails
	der, err := x509.DecryptPEMBlock(block, []byte(m.password))
	switch {
	case errors.Is(err, x509.IncorrectPasswordError):
		return errKeyPassword
	case err != nil:
		return fmt.Errorf("%w, and can't be decrypted (%w): %s", errLockedKey, err, decryptKey)
	}
	return m.addDecrypted(der)
}

// addDecrypted adds the key at the start of plain. The formats have no checksum, so a wrong password gives random bytes.
func (m *material) addDecrypted(plain []byte) error {
	var key struct {
		Version int
		Next    asn1.RawValue
	}
	padding, err := asn1.Unmarshal(plain, &key)
	if err != nil {
		return errKeyPassword
	}
	return m.addPrivate(parseKey(plain[:len(plain)-len(padding)]))
}

// encryptedKey is the EncryptedPrivateKeyInfo of PKCS#8 (RFC 5958 §3).
type encryptedKey struct {
	Algorithm pkix.AlgorithmIdentifier
	Data      []byte
}

// Object identifiers of RFC 8018 and RFC 7914.
const (
	oidPBES2  = "1.2.840.113549.1.5.13"
	oidPBKDF2 = "1.2.840.113549.1.5.12"
	oidScrypt = "1.3.6.1.4.1.11591.4.11"
)

var ciphers = map[string]struct {
	keySize int
	block   func(key []byte) (cipher.Block, error)
}{
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
}

var hashes = map[string]func() hash.Hash{
	"":                    sha1.New, // the default
	"1.2.840.113549.2.7":  sha1.New,
	"1.2.840.113549.2.8":  sha256.New224,
	"1.2.840.113549.2.9":  sha256.New,
	"1.2.840.113549.2.10": sha512.New384,
	"1.2.840.113549.2.11": sha512.New,
}

func unsupported(algorithm pkix.AlgorithmIdentifier) error {
	return fmt.Errorf("%w with the algorithm %s, which is not supported: %s", errLockedKey, algorithm.Algorithm, decryptKey)
}

// unmarshals reports whether der is a valid encoding of the value that to points to.
func unmarshals(der []byte, to any) bool {
	_, err := asn1.Unmarshal(der, to)
	return err == nil
}

// readEncryptedPKCS8 adds a key that is encrypted with PBES2 (RFC 8018 §6.2).
func (m *material) readEncryptedPKCS8(der []byte) error {
	var key encryptedKey
	var scheme struct{ Derivation, Cipher pkix.AlgorithmIdentifier }
	var iv []byte
	switch {
	case m.password == "":
		return errNoPassword
	case !unmarshals(der, &key):
		return errKeyDamaged
	case key.Algorithm.Algorithm.String() != oidPBES2:
		return unsupported(key.Algorithm)
	case !unmarshals(key.Algorithm.Parameters.FullBytes, &scheme):
		return errKeyDamaged
	}
	kind, known := ciphers[scheme.Cipher.Algorithm.String()]
	if !known {
		return unsupported(scheme.Cipher)
	}
	secret, err := m.derive(scheme.Derivation, kind.keySize)
	if err != nil {
		return err
	}
	block, err := kind.block(secret)
	if err != nil {
		return err
	}
	if !unmarshals(scheme.Cipher.Parameters.FullBytes, &iv) || len(iv) != block.BlockSize() || len(key.Data)%block.BlockSize() != 0 {
		return errKeyDamaged
	}
	plain := make([]byte, len(key.Data))
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, key.Data)
	return m.addDecrypted(plain)
}

// derive returns the encryption key of size bytes for the password.
func (m *material) derive(function pkix.AlgorithmIdentifier, size int) ([]byte, error) {
	afford := func(iterations int64) error {
		if err := m.spend(iterations); err != nil {
			return fmt.Errorf("the file %w: %s", err, decryptKey)
		}
		return nil
	}
	switch function.Algorithm.String() {
	case oidPBKDF2:
		var p struct {
			Salt       []byte
			Iterations int64
			KeySize    int                      `asn1:"optional"`
			Hash       pkix.AlgorithmIdentifier `asn1:"optional"`
		}
		if !unmarshals(function.Parameters.FullBytes, &p) || p.Iterations < 1 || cmp.Or(p.KeySize, size) != size {
			return nil, errKeyDamaged
		}
		h := hashes[p.Hash.Algorithm.String()]
		if h == nil {
			return nil, unsupported(p.Hash)
		}
		if err := afford(p.Iterations); err != nil {
			return nil, err
		}
		return pbkdf2.Key(h, m.password, p.Salt, int(p.Iterations), size)
	case oidScrypt:
		var p struct {
			Salt    []byte
			N, R, P int32
		}
		if !unmarshals(function.Parameters.FullBytes, &p) || min(p.N, p.R, p.P) < 1 {
			return nil, errKeyDamaged
		}
		// A block needs 128 bytes. Its weight limits the memory to about 40 MB; OpenSSL allows 32 MiB.
		const weight = 16
		blocks := min(int64(p.N)*int64(p.R), maxIterations)
		if err := afford(weight * blocks * int64(p.P)); err != nil {
			return nil, err
		}
		return scrypt.Key([]byte(m.password), p.Salt, int(p.N), int(p.R), int(p.P), size)
	}
	return nil, unsupported(function)
}
