//go:build linux

package glewlwydtest

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"time"
)

// Password is the password of all users.
const Password = "correct horse"

// object is a JSON object.
type object = map[string]any

// AddPlugin adds the OpenID Connect plugin with the name oidc. parameters is a JSON object. AddPlugin adds a new RSA key
// to it.
func (s *Server) AddPlugin(parameters string) {
	s.t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		s.t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		s.t.Fatal(err)
	}
	all := s.parse([]byte(parameters))
	all["key"] = string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
	all["cert"] = string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))
	s.call("POST", "/mod/plugin/", object{"module": "oidc", "name": "oidc", "display_name": "OpenID Connect", "parameters": all})
}

// SetTokenLife sets how long new access tokens and ID tokens are valid, in whole seconds. It restarts the plugin, so no
// request may be in progress.
func (s *Server) SetTokenLife(life time.Duration) {
	s.t.Helper()
	s.change("/mod/plugin/oidc", func(parameters object) { parameters["access-token-duration"] = life / time.Second })
}

// AddClient adds the client that a JSON object describes.
func (s *Server) AddClient(client string) {
	s.t.Helper()
	s.call("POST", "/client/", s.parse([]byte(client)))
}

// AddUser adds a user with the email address NAME@example.com.
func (s *Server) AddUser(name string) {
	s.t.Helper()
	s.call("POST", "/user/", object{
		"username": name, "password": Password, "email": name + "@example.com", "enabled": true, "scope": []string{"openid", "g_profile"},
	})
}

// Lock makes the provider reject the refresh tokens of a user. It deletes the user, because Glewlwyd still accepts the
// refresh tokens of a disabled user.
func (s *Server) Lock(user string) {
	s.t.Helper()
	s.call("DELETE", "/user/"+user, nil)
}

// change edits the parameters of a module, and restarts it.
func (s *Server) change(path string, edit func(parameters object)) {
	s.t.Helper()
	module := s.parse(s.call("GET", path, nil))
	edit(module["parameters"].(object))
	s.call("PUT", path, module)
	s.call("PUT", path+"/reset", nil)
}

func (s *Server) parse(text []byte) (parsed object) {
	s.t.Helper()
	if err := json.Unmarshal(text, &parsed); err != nil {
		s.t.Fatalf("%v: %s", err, text)
	}
	return parsed
}

// call sends a request to the API as the administrator, and returns the body of the response. body may be nil.
func (s *Server) call(method, path string, body object) []byte {
	s.t.Helper()
	text, err := json.Marshal(body)
	if err != nil {
		s.t.Fatal(err)
	}
	if body == nil {
		text = nil
	}
	request, err := http.NewRequest(method, s.api+path, bytes.NewReader(text))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := s.client.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		s.t.Fatalf("glewlwyd: %s %s: %s %s %v", method, path, response.Status, answer, err)
	}
	return answer
}
