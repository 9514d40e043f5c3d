package announce

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	oldKey = "an old key of at least 32 bytes: 1"
	newKey = "a newer key of at least 32 bytes: 2"
)

// signedWith returns a request whose token has the given header and payload.
func signedWith(key, head, payload string) *http.Request {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(head)) + "." + encode([]byte(payload))
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	return withIdentity(text + "." + encode(mac.Sum(nil)))
}

func withIdentity(headers ...string) *http.Request {
	r := httptest.NewRequest("GET", "/", nil)
	for _, header := range headers {
		r.Header.Add(IdentityHeader, header)
	}
	return r
}

const hs256 = `{"alg":"HS256","kid":"new"}`

// payload returns the payload of a token that is valid for a minute from now.
func payload(id string) string {
	now := time.Now().Unix()
	return fmt.Sprintf(`{"sub":"ann","tenant":"acme","scope":"a b","aud":["shop"],"jti":%q,"iat":%d,"exp":%d,"claims":{"roles":["admin"]}}`, id, now, now+60)
}

func reasonOf(err error) string {
	if refused, ok := errors.AsType[*IdentityError](err); ok {
		return refused.Reason
	}
	return ""
}

func TestVerifyIdentity(t *testing.T) {
	v := &IdentityVerifier{Keys: []string{oldKey + "\n", newKey, "short"}, Routes: []string{"shop"}}
	for i, key := range []string{oldKey, newKey} {
		got, err := v.Verify(signedWith(key, hs256, payload(fmt.Sprint("key", i))))
		if err != nil || fmt.Sprint(*got) != "{ann acme shop map[roles:[admin]] [a b]}" {
			t.Errorf("with key %d: %v, %v", i, got, err)
		}
	}
	valid := signedWith(newKey, hs256, payload("a")).Header.Get(IdentityHeader)
	head, rest, _ := strings.Cut(valid, ".")
	body, signature, _ := strings.Cut(rest, ".")
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))
	for _, row := range []struct {
		name string
		r    *http.Request
		want string
	}{
		{"no header", withIdentity(), IdentityMissing},
		{"two headers", withIdentity(valid, valid), IdentityMalformed},
		{"empty", withIdentity(""), IdentityMalformed},
		{"two parts", withIdentity(head + "." + signature), IdentityMalformed},
		{"four parts", withIdentity(valid + "." + signature), IdentityForged},
		{"padding", withIdentity(valid + "="), IdentityMalformed},
		{"another payload", withIdentity(head + "." + strings.ToUpper(body) + "." + signature), IdentityForged},
		{"no signature", withIdentity(none + "." + body + "."), IdentityForged},
		{"alg none", signedWith(newKey, `{"alg":"none"}`, payload("b")), IdentityMalformed},
		{"another alg", signedWith(newKey, `{"alg":"HS512"}`, payload("c")), IdentityMalformed},
		{"crit", signedWith(newKey, `{"alg":"HS256","crit":["x"]}`, payload("d")), IdentityMalformed},
		{"short key", signedWith("short", hs256, payload("e")), IdentityForged},
		{"empty key", signedWith("", hs256, payload("f")), IdentityForged},
		{"no id", signedWith(newKey, hs256, payload("")), IdentityMalformed},
		{"another route", signedWith(newKey, hs256, strings.Replace(payload("g"), "shop", "pay", 1)), IdentityMisrouted},
		{"exp as a string", signedWith(newKey, hs256, strings.Replace(payload("h"), `"exp":`, `"exp":"1","x":`, 1)), IdentityMalformed},
		{"exp too far", signedWith(newKey, hs256, strings.Replace(payload("i"), `"exp":`, `"exp":9`, 1)), IdentityExpired},
	} {
		if _, err := v.Verify(row.r); reasonOf(err) != row.want {
			t.Errorf("%s: got %v, want %s", row.name, err, row.want)
		}
	}
	if got := fmt.Sprint(v.Rejections()); got != "map[expired:1 forged:5 malformed:9 misrouted:1 missing:1 replayed:0]" {
		t.Errorf("the rejections are %s", got)
	}
	if _, err := v.Verify(withIdentity(valid)); err != nil {
		t.Errorf("the valid header: %v", err)
	}
	if _, err := new(IdentityVerifier).Verify(signedWith(newKey, hs256, payload("j"))); reasonOf(err) != IdentityForged {
		t.Errorf("without keys: %v", err)
	}
}

// A header is accepted only once. Its id is forgotten when the header has expired.
func TestIdentitiesAreAcceptedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &IdentityVerifier{Keys: []string{newKey}}
		first, late, early := signedWith(newKey, hs256, payload("a")), signedWith(newKey, hs256, payload("b")), signedWith(newKey, hs256, payload("c"))
		if _, err := v.Verify(first); err != nil {
			t.Fatal(err)
		}
		time.Sleep(89 * time.Second) // the lifetime and the clock skew
		for r, want := range map[*http.Request]string{first: IdentityReplayed, late: ""} {
			if _, err := v.Verify(r); reasonOf(err) != want {
				t.Errorf("before the end: got %v, want %q", err, want)
			}
		}
		time.Sleep(time.Second)
		for _, r := range []*http.Request{first, late, early} {
			if _, err := v.Verify(r); reasonOf(err) != IdentityExpired {
				t.Errorf("after the end: got %v", err)
			}
		}
		future := strings.Replace(payload("d"), `"iat":`, `"iat":9`, 1)
		if _, err := v.Verify(signedWith(newKey, hs256, future)); reasonOf(err) != IdentityExpired {
			t.Errorf("from the future: %v", err)
		}
		for i := range 5000 {
			if _, err := v.Verify(signedWith(newKey, hs256, payload(fmt.Sprint(i)))); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if len(v.seen) > 2000 { // 900 are still valid
			t.Errorf("%d ids are in memory", len(v.seen))
		}
	})
}

func TestIdentityHandler(t *testing.T) {
	var observed []string
	v := &IdentityVerifier{Keys: []string{newKey}}
	h := v.Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if identity := IdentityOf(r.Context()); identity != nil {
			fmt.Fprint(w, identity.Subject)
		}
	}))
	ask := func(r *http.Request) string {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return fmt.Sprint(w.Code, " ", strings.TrimSpace(w.Body.String()))
	}
	if got := ask(signedWith(newKey, hs256, payload("a"))); got != "200 ann" {
		t.Errorf("valid: %s", got)
	}
	if got := ask(withIdentity()); got != "403 The gateway's identity header is missing or invalid." {
		t.Errorf("missing: %s", got)
	}
	v.Observe = func(_ *http.Request, err error) { observed = append(observed, err.Error()) }
	if got := ask(withIdentity()); got != "200" && got != "200 " || len(observed) != 1 || observed[0] != "identity of the caller: missing" {
		t.Errorf("observed: %q, %q", got, observed)
	}
}
