package spec

import (
	"bytes"
	"strings"
	"testing"
)

// The last good configuration is saved with Encode.
func TestListenersSurviveEncode(t *testing.T) {
	file, err := ParseFiles(Input{Name: "a.yaml", Data: []byte(`listeners: {admin: ":1", http: {address: ":2", trustedProxies: []}, a: "https://:3"}`)})
	if err != nil {
		t.Fatal(err)
	}
	again, err := ParseFilled(Input{Name: "a.json", Data: file.Encode()})
	if err != nil || !bytes.Equal(again.Encode(), file.Encode()) || again.Listeners.HTTP != ":2" || again.NamedListeners["http"].TrustedProxies == nil {
		t.Errorf("%s: %+v, %v", file.Encode(), again, err)
	}
}

func TestListenerRanges(t *testing.T) {
	for _, c := range []struct {
		allowed ListenerRange
		address ListenerURL
		want    bool
	}{
		{"10.0.0.0/24:80-90", "http://10.0.0.9:90", true},
		{"10.0.0.0/24:80-90", "http://10.0.0.9:91", false},
		{"10.0.0.0/24:80-90", "http://10.0.0.9:0", false},
		{"10.0.0.0/24:80", "http://10.0.1.9:80", false},
		{"[fd00::/64]:443", "https://[fd00::1]:443", true},
		{"0.0.0.0/0:80", "http://0.0.0.0:80", false},
		{"*:80", "http://:80", true},
		{"*:80", "http://localhost:80", false},
		{"*:80", "unix:///a:80", false},
	} {
		if err := new(ListenerRange).UnmarshalText([]byte(c.allowed)); err != nil || c.allowed.Allows(c.address) != c.want {
			t.Errorf("%s allows %s: want %t, %v", c.allowed, c.address, c.want, err)
		}
	}
}

func TestChangesOfListenersThatAdmitMore(t *testing.T) {
	required := &Listener{Address: "https://:1", ClientCertificates: &ListenerCertificates{CA: "secret:a"}}
	for _, c := range []struct {
		before, after any
		want          string
	}{
		{&Route{Listeners: []ListenerName{"internal"}}, &Route{}, `listeners "http, https": did not have the route`},
		{required, &Listener{Address: "https://:1", ClientCertificates: &ListenerCertificates{Mode: "off"}}, "clientCertificates.mode"},
		{&Listener{Hosts: map[Host]*ListenerHost{"a": {required.ClientCertificates}}}, &Listener{}, "hosts.a.clientCertificates.ca"},
	} {
		if notices := Unenforced(c.before, c.after); AsStrict(c.after, c.before) || !strings.Contains(notices.Error(), c.want) {
			t.Errorf("%s to %s: got %v, want %s", Encode(c.before), Encode(c.after), notices, c.want)
		}
	}
}

func TestRestrictionsThatWouldVanishAreRejected(t *testing.T) {
	for field, value := range map[string]string{"listeners": "null", "activeUntil": `"0001-01-01T00:00:00Z"`} {
		_, err := Decode("gateway/routes/r", []byte(`{"path":"/","respond":{},"`+field+`":`+value+`}`), FormAuto)
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("%s: %s: got %v", field, value, err)
		}
	}
}
