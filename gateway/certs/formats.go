package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/internal/base/userinput"
)

// Types of PEM blocks (RFC 7468).
const (
	blockCertificate = "CERTIFICATE"
	blockKey         = "PRIVATE KEY"
)

var begin = []byte("-----BEGIN ")

var (
	errEmpty         = errors.New("the file is empty")
	errUnknownFormat = errors.New("the file has no certificate and no key: expected PEM (-----BEGIN CERTIFICATE-----), DER, PKCS#7 or PKCS#12")
	errZIP           = errors.New("the file is a ZIP archive: unpack it, and use the directory")
	errKeystore      = errors.New("the file is a Java keystore, which is not supported: " +
		"convert it with `keytool -importkeystore -srckeystore FILE -destkeystore new.p12 -deststoretype PKCS12`, " +
		"then with `openssl pkcs12 -in new.p12 -nodes -out plain.pem`, and use plain.pem")
)

// read adds the content of one file.
func (m *material) read(data []byte) error {
	data = userinput.AsUTF8(data)
	m.spent = 0
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return errEmpty
	case bytes.HasPrefix(data, []byte("PK\x03\x04")):
		return errZIP
	case bytes.Contains(data, begin):
		return m.readPEM(data)
	case bytes.HasPrefix(data, []byte("\xfe\xed\xfe\xed")):
		return errKeystore
	case data[0] != tagSequence: // all binary formats begin with it
		return errUnknownFormat
	}
	return m.readDER(data)
}

// lineEnds converts all line ends to \n, including those written as \n in JSON or in an environment variable.
var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n", `\r\n`, "\n", `\n`, "\n")

// readPEM reads on after a key that it can't decrypt, so that the caller can see whether the file has certificates.
func (m *material) readPEM(data []byte) (locked error) {
	text := lineEnds.Replace(string(data))
	parts := strings.Split(text, string(begin))
	line := 1 + strings.Count(parts[0], "\n")
	for _, part := range parts[1:] {
		block := decodeBlock(part)
		if block == nil {
			return fmt.Errorf("line %d: the block that begins here is damaged or incomplete: copy the whole file again", line)
		}
		switch err := m.readBlock(block); {
		case errors.Is(err, errLockedKey):
			locked = cmp.Or(locked, fmt.Errorf("line %d: %w", line, err))
		case err != nil:
			return fmt.Errorf("line %d: %w", line, err)
		}
		line += strings.Count(part, "\n")
	}
	return locked
}

// decodeBlock decodes the block whose text follows "-----BEGIN ", or returns nil. Unlike pem.Decode, it needs no line ends
// around the markers: they are missing if files were joined, or pasted into a form.
func decodeBlock(text string) *pem.Block {
	kind, text, _ := strings.Cut(text, "-----")
	end := "-----END " + kind + "-----"
	body, _, complete := strings.Cut(text, end)
	if !complete {
		return nil
	}
	clean := append(slices.Clone(begin), kind+"-----\n"...)
	for line := range strings.Lines(strings.TrimSpace(body)) {
		clean = append(append(clean, strings.TrimSpace(line)...), '\n') // without the indentation of YAML
	}
	block, _ := pem.Decode(append(clean, end...))
	return block
}

func (m *material) readBlock(block *pem.Block) error {
	switch block.Type {
	case blockCertificate, "X509 CERTIFICATE", "TRUSTED CERTIFICATE":
		if isPKCS7(block.Bytes) { // as Microsoft's authority labels it
			return m.readPKCS7(block.Bytes)
		}
		var first asn1.RawValue // a TRUSTED CERTIFICATE of OpenSSL has more data after the certificate
		if _, err := asn1.Unmarshal(block.Bytes, &first); err != nil {
			return fmt.Errorf("the certificate is damaged: copy the whole file again (%w)", err)
		}
		cert, err := x509.ParseCertificate(first.FullBytes)
		if err != nil {
			return fmt.Errorf("the certificate can't be read: %w", err)
		}
		return m.addCertificates([]*x509.Certificate{cert})
	case "ENCRYPTED PRIVATE KEY":
		return m.readEncryptedPKCS8(block.Bytes)
	case "PKCS7", "CMS", "PKCS #7 SIGNED DATA":
		return m.readPKCS7(block.Bytes)
	case blockKey, "RSA PRIVATE KEY", "EC PRIVATE KEY":
		if strings.Contains(block.Headers["Proc-Type"], "ENCRYPTED") {
			return m.readEncryptedPEM(block)
		}
		return m.addPrivate(parseKey(block.Bytes))
	}
	m.others = append(m.others, block.Type)
	return nil
}

func (m *material) readDER(data []byte) error {
	if certs, err := x509.ParseCertificates(data); err == nil {
		return m.addCertificates(certs)
	}
	if key, err := parseKey(data); err == nil {
		return m.addPrivate(key, nil)
	}
	if _, err := x509.ParseCertificateRequest(data); err == nil {
		m.others = append(m.others, "CERTIFICATE REQUEST")
		return nil
	}
	switch {
	case isPKCS7(data):
		return m.readPKCS7(data)
	case unmarshals(data, new(encryptedKey)):
		return m.readEncryptedPKCS8(data)
	}
	return m.readPKCS12(data)
}

// minRSA is the minimum size of an RSA key in bits. Package crypto/rsa refuses to sign with a smaller one.
const minRSA = 1024

// parseKey parses a private key in the form of PKCS#8, PKCS#1 or SEC 1.
func parseKey(der []byte) (crypto.Signer, error) {
	const maxKey = 16 << 10 // an RSA key of 16,384 bits has 9 KiB; checking a larger one can take minutes
	if len(der) > maxKey {
		return nil, fmt.Errorf("the private key is larger than the limit of %d bytes", maxKey)
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		if k, e := x509.ParsePKCS1PrivateKey(der); e == nil {
			key, err = k, nil
		} else if k, e := x509.ParseECPrivateKey(der); e == nil {
			key, err = k, nil
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the private key can't be read: %w", err)
	}
	return signerOf(key)
}

// signerOf returns the key as a crypto.Signer, or an error if TLS can't use it.
func signerOf(key any) (crypto.Signer, error) {
	if k, ok := key.(*rsa.PrivateKey); ok && k.N.BitLen() < minRSA {
		return nil, fmt.Errorf("the RSA key has %d bits, and TLS needs at least %d: request a certificate for a new key", k.N.BitLen(), minRSA)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("TLS can't use a private key of type %T: request a certificate for an ECDSA or RSA key", key)
	}
	return signer, nil
}
