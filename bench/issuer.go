//go:build linux

package main

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"
)

// issuer is an identity provider on loopback, with one RS256 token.
type issuer struct {
	*httptest.Server
	keyFile string // the public key in PEM
	token   string
}

func startIssuer(dir string) (*issuer, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	encode := base64.RawURLEncoding.EncodeToString
	i := &issuer{keyFile: filepath.Join(dir, "issuer.pem")}
	i.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(object{ // both the metadata and the keys
			"issuer": "http://" + r.Host, "jwks_uri": "http://" + r.Host + "/keys",
			"keys": []object{{"kty": "RSA", "kid": "one", "use": "sig", "alg": "RS256", "n": encode(key.N.Bytes()), "e": "AQAB"}},
		})
	}))
	claims, _ := json.Marshal(object{"iss": i.URL, "aud": origin, "sub": "bench", "exp": time.Now().Add(24 * time.Hour).Unix()}) // has only text and a number
	signed := encode([]byte(`{"alg":"RS256","typ":"JWT","kid":"one"}`)) + "." + encode(claims)
	hash := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, hash[:])
	if err == nil {
		err = os.WriteFile(i.keyFile, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o600)
	}
	if err != nil {
		i.Close()
		return nil, err
	}
	i.token = signed + "." + encode(signature)
	return i, nil
}
