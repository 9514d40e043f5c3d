package access_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

func TestCheckProviders(t *testing.T) {
	keys := jwttest.New("").KeySet()
	// The first segment of the path is the provider's name and its habit.
	server := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		name, path, _ := strings.Cut(r.URL.Path[1:], "/")
		_, secret, _ := r.BasicAuth()
		w.Header().Set("Content-Type", "application/json")
		refuse := func(status int, code string) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"error":%q,"error_description":"text of the provider"}`, code)
		}
		switch {
		case name == "down" || name == "keyless" && path == "keys":
			refuse(500, "server_error")
		case path == "keys":
			w.Write(keys)
		case r.Method == "GET":
			fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":"%[1]s/keys","authorization_endpoint":"%[1]s/a","token_endpoint":"%[1]s/token","introspection_endpoint":"%[1]s/ask"}`, "http://"+r.Host+"/"+name)
		case secret != "s3cret" || name == "refusing":
			refuse(401, "unauthorized_client")
		case name == "closed" && path == "token":
			refuse(403, "invalid_request")
		case name == "picky" && path == "token":
			refuse(403, "unauthorized_client")
		case name == "vague":
			refuse(400, "invalid_request")
		case path == "token":
			refuse(400, "invalid_grant")
		default:
			fmt.Fprintf(w, `{"active":%t}`, name == "gullible")
		}
	})
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{Static: gatewaytest.Parse(t, ""), Secrets: gatewaytest.PlainSecrets{}})
	f.Put("gateway/secrets/client", `{"value":"\ufeffs3cret \r\n\r\n"}`) // as an editor saves it
	want := map[string]string{
		"good":     "metadata ok, keys ok, login ok, introspection ok, ",
		"down":     "metadata failed, ",
		"keyless":  "metadata ok, keys failed, ",
		"refusing": "metadata ok, keys ok, login failed, introspection failed, ",
		"vague":    "metadata ok, keys ok, login unclear, introspection unclear, ",
		"closed":   "metadata ok, keys ok, login failed, introspection ok, ",
		"picky":    "metadata ok, keys ok, login unclear, introspection ok, ",
		"thin":     "metadata ok, keys ok, login failed, introspection ok, ",
		"gullible": "metadata ok, keys ok, login ok, introspection failed, ",
	}
	var providers []string
	for name := range want {
		const client = `"clientId":"gateway","clientSecret":"secret:client"`
		providers = append(providers, fmt.Sprintf(`%q:{"authority":"%s/%[1]s","requireHttpsMetadata":false,"login":{%[3]s,"userinfo":%[4]t},"introspection":{"scopes":["a"],%[3]s}}`, name, server, client, name == "thin"))
	}
	f.Put("gateway/config/auth", `{"providers":{`+strings.Join(providers, ",")+`}}`)
	got := map[string]string{}
	for _, c := range f.Gateway.CheckProviders(t.Context()) {
		got[c.Provider] += c.Part + " " + c.Result + ", "
		if text := c.Problem + c.Fix; (c.Fix == "") != (c.Result == gateway.CheckOK) || strings.Contains(text, "s3cret") || strings.Contains(text, "text of") {
			t.Errorf("%+v", c)
		}
	}
	for name := range want {
		if got[name] != want[name] {
			t.Errorf("%s: got %s want %s", name, got[name], want[name])
		}
	}
}
