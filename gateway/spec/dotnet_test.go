package spec_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"grapevine/gateway/spec"
)

// The authentication of .NET programs has the same meaning here, or is refused.
func TestAuthenticationOfDotNet(t *testing.T) {
	const login = `"OpenIdConnect": {"Authority": "https://id.example", "ClientId": "shop"}, `
	for _, row := range []struct{ name, authentication, want string }{
		{
			"options with a counterpart",
			`"JwtBearer": {"MetadataAddress": "https://id.example/.well-known/openid-configuration", "SaveToken": true, "TokenValidationParameters": {
				"ValidAudiences": ["shop"], "ValidIssuer": "https://id.example/", "ClockSkew": "00:01:30", "ValidateIssuer": true, "ValidAlgorithms": ["RS256"]}}`,
			`auth={"providers":{"main":{"algorithms":["RS256"],"audience":"shop","authority":"https://id.example","clockSkew":"1m30s","mode":"required"}}}`,
		},
		{
			"a scheme",
			`"DefaultScheme": "Bearer", "Schemes": {"Bearer": {"Authority": "https://id.example", "Audience": "shop", "ValidAudience": "shop"}}`,
			`auth={"providers":{"main":{"audience":"shop","authority":"https://id.example","mode":"required"}}}`,
		},
		{"a scheme for development", `"Schemes": {"Bearer": {"ValidAudiences": ["http://localhost:5000"], "ValidIssuer": "dotnet-user-jwts"}}`, ``},
		{
			"the claim with the roles",
			`"JwtBearer": {"Authority": "https://id.example", "Mode": "optional", "TokenValidationParameters": {"RoleClaimType": "groups", "ValidateAudience": false}}`,
			`auth={"providers":{"main":{"audience":"*","authority":"https://id.example","mode":"optional"}}}` + "\n" + `identity={"headers":{"X-User-Id":"sub","X-User-Roles":"groups"}}`,
		},
		{
			"a login",
			`"OpenIdConnect": {"Authority": "https://id.example", "ClientId": "shop", "ClientSecret": "secret:shop", "CallbackPath": "/signin-oidc", "ResponseType": "code", "Scope": "openid email"},
			 "Cookies": {"Cookie": {"Name": "shop", "SameSite": "Lax"}, "ExpireTimeSpan": "14.00:00:00", "LogoutPath": "/bye"}`,
			`auth={"providers":{"main":{"authority":"https://id.example","login":{"callbackPath":"/signin-oidc","clientId":"shop","clientSecret":"secret:shop","cookie":"shop",` +
				`"idleTimeout":"336h","lifetime":"336h","logoutPath":"/bye","scopes":["openid","email"]},"mode":"required"}}}`,
		},
		{"a shared secret", `"JwtBearer": {"Authority": "https://id.example", "IssuerSigningKey": "hunter2"}`, `!IssuerSigningKey: tokens that are signed with a shared secret are not accepted`},
		{"no check of the issuer", `"JwtBearer": {"Authority": "https://id.example", "TokenValidationParameters": {"ValidateIssuer": false}}`, `!ValidateIssuer: can't be disabled in the gateway`},
		{"an audience that is not checked", `"JwtBearer": {"Authority": "https://id.example", "Audience": "a", "TokenValidationParameters": {"ValidateAudience": false}}`, `!ValidateAudience: contradicts Audience`},
		{"several audiences", `"JwtBearer": {"Authority": "https://id.example", "ValidAudiences": ["a", "b"]}`, `!ValidAudiences: must be one audience`},
		{"another issuer", `"JwtBearer": {"Authority": "https://id.example", "ValidIssuer": "https://sts.example"}`, `!ValidIssuer: the gateway accepts only tokens whose issuer is the Authority, https://id.example`},
		{"an unknown option", `"JwtBearer": {"Authority": "https://id.example", "Audiense": "a"}`, `!unknown field "Audiense" (did you mean "audience"?)`},
		{"a number", `"JwtBearer": 5`, `!Authentication.JwtBearer: expected fields, not a number`},
		{"cookies alone", `"Cookie": {"LoginPath": "/login"}`, `!Authentication.Cookie: sessions need a login at an OpenID provider`},
		{"a login page", login + `"Cookie": {"LoginPath": "/login"}`, `!Cookie.LoginPath: the gateway has no login page of its own: protect the routes with forward authentication`},
		{"a secret in the file", `"OpenIdConnect": {"Authority": "https://id.example", "ClientId": "a", "ClientSecret": "hunter2"}`, `!ClientSecret: must be secret:NAME`},
	} {
		file, err := spec.ParseFiles(yaml("appsettings.json", `{"Gateway": {}, "Authentication": {`+row.authentication+`}}`))
		if want, refused := strings.CutPrefix(row.want, "!"); refused {
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v, want %s", row.name, err, want)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", row.name, err)
			continue
		}
		var got []string
		for _, section := range []string{"auth", "identity"} {
			if decoded, ok := file.Config[section]; ok {
				got = append(got, section+"="+string(decoded.JSON))
			}
		}
		if diff := cmp.Diff(row.want, strings.Join(got, "\n")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", row.name, diff)
		}
	}
}

// With OpenIdConnect, browsers log in for the routes that are not public.
func TestLoginOfDotNet(t *testing.T) {
	file, err := spec.ParseFiles(yaml("appsettings.json", `{
  "Gateway": {"Routes": [
    {"RouteId": "shop", "Path": "/shop", "Backends": ["http://a"]},
    {"RouteId": "docs", "Path": "/docs", "Backends": ["http://a"], "AllowAnonymous": true},
    {"RouteId": "api", "Path": "/api", "Backends": ["http://a"], "Auth": {"Claims": [{"Type": "scope", "Value": "api"}]}}
  ]},
  "Authentication": {"OpenIdConnect": {"Authority": "https://id.example", "ClientId": "shop"}}
}`))
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]bool{"shop": true, "docs": false, "api": false} {
		if auth := file.Routes[id].Auth; (auth != nil && auth.Login) != want {
			t.Errorf("%s: auth is %+v", id, auth)
		}
	}
}

func TestTenantResolverOfDotNet(t *testing.T) {
	const always = `"acceptUnknown":true`
	for text, want := range map[string]string{
		`true`:                   `{` + always + `,"enabled":true,"trustHeader":true}`,
		`"Header"`:               `{` + always + `,"resolvers":["header"],"trustHeader":true}`,
		`["JwtClaim", "Header"]`: `{` + always + `,"resolvers":["claim","header"],"trustHeader":true}`,
		`{"Strategies": ["Subdomain", "Route"], "BaseDomain": "example.com", "RoutePrefix": "/t", "TrustHeader": false}`: `{` + always + `,"domain":"example.com","pathPrefix":"/t","resolvers":["subdomain","path"]}`,
		`{"Enabled": true, "HeaderName": "X-Org", "ClaimType": "org", "AcceptUnknown": false}`:                           `{"claim":"org","enabled":true,"header":"X-Org","trustHeader":true}`,
	} {
		file, err := spec.ParseFiles(yaml("appsettings.json", fmt.Sprintf(`{"Gateway": {"TenantResolver": %s}}`, text)))
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got := string(file.Config["tenancy"].JSON); got != want || !json.Valid([]byte(got)) {
			t.Errorf("%s:\ngot  %s\nwant %s", text, got, want)
		}
	}
}
