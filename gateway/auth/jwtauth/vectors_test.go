package jwtauth

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"os"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/spec"
)

// vectors is where the files of Project Wycheproof are, if they are there. They are not part of this repository.
const vectors = "../../../../shared/data/wycheproof/"

// exceptions contains the test vectors for which this package intentionally returns another result, with the
// reasons.
var exceptions = map[string]string{
	"rejectsKeyWithRocaVulnerability":   "the issuer is responsible for how it generates its keys",
	"SaltLenChanged":                    "the library accepts every length of the salt, which only the owner of the private key can choose",
	"invalidBase64Padding":              "the token is the same as that of ValidMac",
	"invalidBase64PaddingInPayload":     "the token is the same as that of ValidMac",
	"InvalidCharacterInsertedInHeader":  "the library refuses what is not base64",
	"InvalidCharacterInsertedInPayload": "the library refuses what is not base64",
	"MacOfIncorrectlyEncodedMessage":    "the library ignores spare bits of base64, which the signature covers",
	"Figure20":                          "the key is for PS256, the signature PS384",
	"Figure27":                          "the algorithm of the key is misspelled as ES521",
}

// The payloads of the vectors are no claims, so only the choice of the key and the signature are checked.
func TestSignatureVectors(t *testing.T) {
	t.Run("fetched", func(t *testing.T) {
		tryVectors(t, func(public, _ json.RawMessage) *verifier { return verifierOf(public) })
	})
	t.Run("keys", func(t *testing.T) {
		tryVectors(t, func(public, _ json.RawMessage) *verifier {
			return fixedVerifier(&spec.Provider{Keys: []spec.SecretRef{"secret:a"}}, asSet(public))
		})
	})
	t.Run("PEM", func(t *testing.T) {
		tryVectors(t, func(public, _ json.RawMessage) *verifier {
			s := &spec.Provider{Keys: []spec.SecretRef{"secret:a"}}
			v := fixedVerifier(s, asSet(public))
			if v == nil {
				return nil
			}
			der, _ := x509.MarshalPKIXPublicKey(v.fixed[0].Value)
			s.Algorithms = strings.Fields(v.fixed[0].Algorithm)
			return fixedVerifier(s, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
		})
	})
	t.Run("sharedKeys", func(t *testing.T) {
		tryVectors(t, func(_, private json.RawMessage) *verifier {
			var key struct{ K string }
			_ = json.Unmarshal(private, &key) // other kinds of keys have no k
			secret, _ := base64.RawURLEncoding.DecodeString(key.K)
			return fixedVerifier(&spec.Provider{SharedKeys: []spec.SecretRef{"secret:a"}}, secret)
		})
	})
}

// fixedVerifier returns nil if the secret can't be used.
func fixedVerifier(s *spec.Provider, secret []byte) *verifier {
	var i issuer
	i.useFixed(s, func(spec.TLSRef) []byte { return secret })
	if v := i.verifier(); v.fixed != nil {
		return v
	}
	return nil
}

func asSet(public json.RawMessage) json.RawMessage {
	if strings.Contains(string(public), `"keys"`) {
		return public
	}
	return json.RawMessage(`{"keys":[` + string(public) + `]}`)
}

func tryVectors(t *testing.T, verifierOf func(public, private json.RawMessage) *verifier) {
	for _, name := range []string{"json_web_signature_test.json", "json_web_key_test.json", "json_web_crypto_test.json"} {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile(vectors + name)
			if err != nil {
				t.Skip(err)
			}
			var file struct {
				TestGroups []struct {
					Comment         string
					Public, Private json.RawMessage
					Tests           []struct {
						TcID            int
						Comment, Result string
						JWS             any // an object: the JSON serialization
					}
				}
			}
			if err := json.Unmarshal(text, &file); err != nil {
				t.Fatal(err)
			}
			valid, invalid := 0, 0
			for _, group := range file.TestGroups {
				v := verifierOf(group.Public, group.Private)
				for _, test := range group.Tests {
					token, compact := test.JWS.(string)
					if !compact {
						continue // is encrypted, or not a token
					}
					accepted := v != nil && v.signed(token)
					switch want := test.Result == "valid" && v != nil; {
					case accepted && want:
						valid++
					case !accepted && !want:
						invalid++
					case exceptions[test.Comment] != "":
					default:
						t.Errorf("%d %s, %s: accepted %t, want %t", test.TcID, group.Comment, test.Comment, accepted, want)
					}
				}
			}
			t.Logf("%d valid and %d invalid signatures", valid, invalid)
		})
	}
}

// verifierOf returns a verifier with the public keys of a group, or nil if none of them can be used.
func verifierOf(public json.RawMessage) *verifier {
	keys, err := keyset.Usable(asSet(public))
	if err != nil {
		return nil
	}
	document := &keyset.Document{Issuer: "https://issuer.test", Keys: keys}
	return newVerifier("main", &spec.Provider{}, document, document)
}

// signed reports whether the signature of a token is right. It does what jwt.Parser does before it reads the claims.
func (v *verifier) signed(text string) bool {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return false
	}
	head, err := v.parser.DecodeSegment(parts[0])
	if err != nil {
		return false
	}
	token := &jwt.Token{}
	if json.Unmarshal(head, &token.Header) != nil {
		return false
	}
	alg, _ := token.Header["alg"].(string)
	token.Method = jwt.GetSigningMethod(alg)
	if !strings.Contains(strings.Join(v.algorithms(), " "), alg) || token.Method == nil {
		return false
	}
	_, payload := v.parser.DecodeSegment(parts[1])
	signature, err := v.parser.DecodeSegment(parts[2])
	key, keyErr := v.key(token)
	if payload != nil || err != nil || keyErr != nil {
		return false
	}
	if set, many := key.(jwt.VerificationKeySet); many {
		for _, key := range set.Keys {
			if token.Method.Verify(parts[0]+"."+parts[1], signature, key) == nil {
				return true
			}
		}
		return false
	}
	return token.Method.Verify(parts[0]+"."+parts[1], signature, key) == nil
}
