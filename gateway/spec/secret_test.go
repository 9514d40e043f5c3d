package spec

import (
	"reflect"
	"strings"
	"testing"
)

func TestFaultsHaveNoPartOfASecret(t *testing.T) {
	for _, key := range []string{"gateway/secrets/x", "gateway/certs/x"} {
		for _, value := range []string{
			"value=pa,hunter2=word", "cert=pa,hunter2=word", "value=pa,hunter2", `{"hunter2":1}`, `{"value":"pa","hunter2":{}}`,
			"value=pa,labels.hunter2=[a]", "value=pa,x-hunter2=1,x-hunter2=2,3", "value=pa,hunter2.a=1,hunter2=2",
		} {
			_, err := Decode(key, []byte(value), FormAuto)
			if err != nil && strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s %s: %v", key, value, err)
			}
		}
	}
}

// Someone may write a password or a token where its hash is expected.
func TestFaultsOfHashesHaveNoPartOfTheSecret(t *testing.T) {
	for key, values := range map[string][]string{
		"gateway/consumers/ann": {
			`{"password":"hunter2"}`, `{"keys":["hunter2"]}`, `{"password":4242424}`, `"hunter2"`, "hunter2", "password=hunter2", "password=pa,hunter2", "password=pa,hunter2=word",
			"password=$hunter2", "enabled: true\npassword: hunter2",
		},
		"gateway/config/announce": {`{"grants":[{"token":"hunter2"}]}`, "default: deny\ngrants: [{token: hunter2}]"},
	} {
		for _, value := range values {
			_, err := Decode(key, []byte(value), FormAuto)
			if err == nil || strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), "4242424") {
				t.Errorf("%s %s: %v", key, value, err)
			}
		}
	}
	_, err := ParseFiles(Input{"a.yaml", []byte("consumers:\n  ann: {password: hunter2}\n")})
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "a.yaml:2:19: gateway/consumers/ann: password: must be a bcrypt hash") {
		t.Errorf("in a file: %v", err)
	}
}

func TestSecretThatLooksLikeAField(t *testing.T) {
	for value, noticed := range map[string]bool{
		"val=hunter2": true, "value=hunter2": false, "hunter2": false, "aHVudGVyMg==": false, "aHVudGVyMjI=": false,
		`{"keys": [{"kty": "EC"}]}`:        false,
		"# for the shop\nvalue: hunter2\n": true, "---\r\ndescription: shop\r\nvalue: hunter2": true, "#hunter2": false, "value: hunter2\n# value: old": false,
		"\ufeffvalue: hunter2": true, "\ufeff{\"value\":\"hunter2\"}": true, `"Value": hunter2`: true, "# a file\nenv:\n  value: hunter2": false,
		"# for the shop\nvalue: *hunter2\n": true, "---\nvalue: hunter2: x": true,
	} {
		d, err := Decode("gateway/secrets/x", []byte(value), FormAuto)
		if err != nil || len(d.Notices) > 0 != noticed {
			t.Errorf("%s: %v, %v", value, d.Notices, err)
		}
		if merged, err := Merge("gateway/secrets/x", []byte(`{"value":"old"}`), []byte(value), FormAuto); err != nil || len(merged.Notices) != len(d.Notices) {
			t.Errorf("%s, merged: %v, %v", value, merged.Notices, err)
		}
		for _, notice := range d.Notices {
			if strings.Contains(notice.Error(), "hunter2") {
				t.Errorf("%s: %v", value, notice)
			}
		}
	}
}

func TestEveryAddressIsTrusted(t *testing.T) {
	for value, notices := range map[string]int{"proxyProtocol=[10.0.0.0/8,0.0.0.0/0]": 1, "trustedProxies=::/0": 1, "proxyProtocol=private": 0} {
		if d, err := Decode("gateway/config/headers", []byte(value), FormAuto); err != nil || len(d.Notices) != notices {
			t.Errorf("%s: %v, %v", value, d.Notices, err)
		}
	}
}

func TestCertificateKeepsItsFieldsAfterAComment(t *testing.T) {
	const pem = "-----BEGIN CERTIFICATE-----\n"
	for _, first := range []string{"", "# for the shop\n", "---\n", "\ufeff"} {
		d, err := Decode("gateway/certs/x", []byte(first+"cert: |\n  "+pem+"hosts: [shop.test]\n"), FormAuto)
		if c, _ := d.Value.(*Certificate); err != nil || c.Cert != pem || len(c.Hosts) != 1 {
			t.Errorf("after %q: %s, %v", first, d.JSON, err)
		}
	}
	for _, first := range []string{"", "# for the shop\n", "Bag Attributes\n    localKeyID: 01\nsubject=CN = shop\n", "Certificate:\n    Data:\n", "Shop\nHosts: shop.test\n"} {
		d, err := Decode("gateway/certs/x", []byte(first+pem), FormAuto)
		if c, _ := d.Value.(*Certificate); err != nil || c.Cert != first+pem {
			t.Errorf("a PEM file after %q: %s, %v", first, d.JSON, err)
		}
	}
}

// Other fields decide who is offered a certificate. Whatever the mistake, they are either read or the text is refused.
func TestCertificateNeverLosesAFieldToAMistake(t *testing.T) {
	const pem = "-----BEGIN CERTIFICATE-----\n"
	values := map[string]string{"default": "true", "hosts": "[shop.test]", "listeners": "[partners]"}
	for field := range reflect.TypeFor[Certificate]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.Anonymous || name == "cert" || name == "key" {
			continue
		}
		line := name + ": " + values[name] + "\n"
		bodies := []string{
			"cert: |\n  " + pem + name + ": [*.shop.test]\n",
			"cert: |\n  " + pem + name + ": [a\n",
			"cert: |\n" + pem + line,
			"cert: |\n  " + pem + "---\n" + line,
			"certificate: |\n  " + pem + line,
			line + "cert: |\n\t" + pem,
			"{\n  \"cert\": \"" + pem + "\",\n  \"" + name + "\": " + values[name],
		}
		for _, first := range []string{"", "# for the shop\n", "---\n", "\ufeff", "%YAML 1.2\n---\n"} {
			for _, body := range bodies {
				d, err := Decode("gateway/certs/x", []byte(first+body), FormAuto)
				if err == nil && !strings.Contains(string(d.JSON), `,"`+name+`":`) {
					t.Errorf("%q is accepted without %s: %s", first+body, name, d.JSON)
				}
			}
		}
	}
}

func TestFaultInASecretNamesItsLine(t *testing.T) {
	_, err := Decode("gateway/secrets/x", []byte("description: shop\nvalue: *hunter2\n"), FormAuto)
	if err == nil || err.Error() != "gateway/secrets/x: is not valid JSON or YAML in line 2" {
		t.Error(err)
	}
}
