package nodeauth_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/testutil"
)

func newToken(t testing.TB, o nodeauth.TokenOptions) (nodeauth.Token, nodeauth.TokenRecord) {
	t.Helper()
	id, err := nodeauth.Bootstrap(nodeauth.Options{Node: nodeID(1)})
	if err != nil {
		t.Fatal(err)
	}
	token, record, err := id.Cluster().NewToken(o)
	if err != nil {
		t.Fatal(err)
	}
	return token, record
}

func TestTokenRoundTrip(t *testing.T) {
	for _, o := range []nodeauth.TokenOptions{
		{Role: nodeauth.Edge, Seeds: []string{"10.0.0.1:7946"}},
		{Role: nodeauth.Voter, Life: time.Minute, Uses: 3, Seeds: []string{"[2001:db8::1]:7946", "gw-1.example.com:65535", "127.0.0.1:1"}},
	} {
		token, record := newToken(t, o)
		text := token.Encode()
		for _, s := range []string{text, "  " + text + "\n", "\t" + text + "\r\n"} {
			got, err := nodeauth.ParseToken(s)
			if err != nil || !reflect.DeepEqual(got, token) {
				t.Errorf("ParseToken(%q) = %+v, %v, want %+v", s, got, err, token)
			}
		}
		if !strings.HasPrefix(text, "gvt1.") || strings.ContainsAny(text, " /+=\n") {
			t.Errorf("token %q is not easily copied", text)
		}
		if record.ID != token.ID() || record.Key() != "cluster/tokens/"+token.ID() {
			t.Errorf("record %q of token %q", record.Key(), token.ID())
		}
	}
}

func TestDefaultTokenLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token, record := newToken(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{"a:1"}})
		if want := time.Now().Add(24 * time.Hour); !token.Expires.Equal(want) || !record.Expires.Equal(want) || record.Uses != 0 {
			t.Errorf("expires %s and %s, uses %d", token.Expires, record.Expires, record.Uses)
		}
	})
}

func TestDamagedTokensAreRejected(t *testing.T) {
	for _, seed := range []string{"10.0.0.1:7946", "10.0.0.12:7946", "10.0.0.123:7946"} { // one of each length modulo 3
		token, _ := newToken(t, nodeauth.TokenOptions{Role: nodeauth.Voter, Seeds: []string{seed}})
		text := token.Encode()
		wantCutFound(t, text)
		wantChangesFound(t, text)
	}
}

func wantCutFound(t *testing.T, text string) {
	t.Helper()
	for n := range len(text) {
		_, err := nodeauth.ParseToken(text[:n])
		want := "truncated"
		if n < len("gvt1.") {
			want = "does not begin"
		}
		testutil.ErrorContains(t, err, "join token", want)
	}
	for _, more := range []string{"A", "AAAA", text} {
		_, err := nodeauth.ParseToken(text + more)
		testutil.ErrorContains(t, err, "join token")
	}
}

func wantChangesFound(t *testing.T, text string) {
	t.Helper()
	for i := range len(text) {
		for c := range 256 {
			changed := []byte(text)
			changed[i] = byte(c)
			if text[i] == byte(c) || len(bytes.TrimSpace(changed)) < len(text) {
				continue
			}
			if _, err := nodeauth.ParseToken(string(changed)); err == nil {
				t.Errorf("byte %d changed from %q to %q: accepted", i, text[i], changed[i])
			} else if strings.Contains(err.Error(), text[20:40]) {
				t.Errorf("error %q contains the token", err)
			}
		}
	}
}

func TestTokensHideTheirSecret(t *testing.T) {
	token, _ := newToken(t, nodeauth.TokenOptions{Role: nodeauth.Voter, Seeds: []string{"10.0.0.1:7946"}})
	log := new(testutil.Log)
	logger(log).Info("x", "token", token, "secret", token.Secret, "at", slog.AnyValue(&token))
	for _, s := range []string{
		log.String(), fmt.Sprint(token), fmt.Sprintf("%+v %#v %s", token, token, token),
		fmt.Sprint(token.Secret), fmt.Sprintf("%+v %#v", token.Secret, token.Secret), fmt.Sprint(struct{ T nodeauth.Token }{token}),
	} {
		if strings.Contains(s, fmt.Sprintf("%x", token.Secret[:])) || strings.Contains(s, fmt.Sprint(token.Secret[:])) ||
			strings.Contains(s, fmt.Sprintf("%#v", token.Secret[:])) {
			t.Errorf("%q shows the secret", s)
		}
	}
}

func TestInvalidTokenOptions(t *testing.T) {
	cluster := found(t, 1).Cluster()
	seeds := []string{"10.0.0.1:7946"}
	for _, test := range []struct {
		o    nodeauth.TokenOptions
		want string
	}{
		{nodeauth.TokenOptions{Seeds: seeds}, `role ""`},
		{nodeauth.TokenOptions{Role: "leader", Seeds: seeds}, `role "leader"`},
		{nodeauth.TokenOptions{Role: nodeauth.Edge}, "0 addresses"},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{"10.0.0.1"}}, `"10.0.0.1"`},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{"10.0.0.1:0"}}, `"10.0.0.1:0"`},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{":7946"}}, `":7946"`},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{strings.Repeat("a", 254) + ":1"}}, "host:port"},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: make([]string, 9)}, "9 addresses"},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: seeds, Life: -time.Second}, "lifetime -1s"},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: seeds, Life: 1e6 * time.Hour}, "lifetime 1000000h"},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: seeds, Uses: -1}, "uses -1"},
		{nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: seeds, Uses: 1001}, "uses 1001"},
	} {
		_, _, err := cluster.NewToken(test.o)
		testutil.ErrorContains(t, err, "join token", test.want)
	}
}

func TestRecordRoundTripAndUses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, record := newToken(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Uses: 2, Seeds: []string{"a:1"}})
		key := func(b byte) (k nodeauth.PublicKey) { k[0] = b; return k }
		use := func(node int, b byte) (bool, error) {
			t.Helper()
			used, changed, err := record.UseBy(nodeID(node), key(b), time.Now())
			decoded, decodeErr := nodeauth.DecodeTokenRecord(used.ID, used.Encode())
			if decodeErr != nil || !reflect.DeepEqual(decoded, used) {
				t.Errorf("decoded %+v, %v, want %+v", decoded, decodeErr, used)
			}
			record = used
			return changed, err
		}
		if changed, err := use(1, 1); !changed || err != nil {
			t.Error("first use:", changed, err)
		}
		if changed, err := use(1, 1); changed || err != nil { // the response was lost, so the node tries again
			t.Error("the first node again:", changed, err)
		}
		_, err := use(1, 9)
		wantRefusal(t, err, nodeauth.ReasonTaken)
		if changed, err := use(2, 2); !changed || err != nil {
			t.Error("second use:", changed, err)
		}
		if got := record.State(time.Now()); got != nodeauth.TokenUsedUp {
			t.Error("state", got)
		}
		_, err = use(3, 3)
		wantRefusal(t, err, nodeauth.ReasonUsedUp)
		if changed, err := use(2, 2); changed || err != nil {
			t.Error("the second node again:", changed, err)
		}
		pass(24 * time.Hour)
		_, err = use(2, 2)
		wantRefusal(t, err, nodeauth.ReasonExpired)
	})
}

func TestBadRecordsAreRefused(t *testing.T) {
	_, record := newToken(t, nodeauth.TokenOptions{Role: nodeauth.Edge, Uses: 2, Seeds: []string{"a:1"}})
	good := string(record.Encode())
	for _, test := range []struct{ id, value, want string }{
		{"0000000000000000", good, "its hash belongs to " + record.ID},
		{record.ID, "", "EOF"},
		{record.ID, good + "x", "after its value"},
		{record.ID, good + good, "after its value"},
		{record.ID, strings.Replace(good, `"edge"`, `"king"`, 1), `role "king"`},
		{record.ID, strings.Replace(good, `"uses":2`, `"uses":-2`, 1), "uses -2"},
		{record.ID, strings.Replace(good, `"uses":2`, `"uses":5000`, 1), "uses 5000"},
		{record.ID, strings.Replace(good, `"uses":2`, `"uses":2,"more":1`, 1), `"more"`},
		{record.ID, strings.Replace(good, `"uses":2`, `"usedBy":{"a":"b"}`, 1), "used by 1"},
		{record.ID, strings.Replace(good, record.Expires.Format(time.RFC3339), "9999-12-31T23:59:59-23:00", 1), "years up to 9999"},
		{record.ID, strings.Replace(good, `"hash":"`, `"hash":"00`, 1), "want 64 hexadecimal digits"},
	} {
		_, err := nodeauth.DecodeTokenRecord(test.id, []byte(test.value))
		testutil.ErrorContains(t, err, "cluster/tokens/"+test.id, test.want)
	}
}

func TestRecordsThatNeedAQuorum(t *testing.T) {
	for _, test := range []struct {
		record nodeauth.TokenRecord
		want   bool
	}{
		{nodeauth.TokenRecord{Role: nodeauth.Edge}, false},
		{nodeauth.TokenRecord{Role: nodeauth.Edge, Uses: 1}, true},
		{nodeauth.TokenRecord{Role: nodeauth.Voter}, true},
	} {
		if got := test.record.NeedsQuorum(); got != test.want {
			t.Errorf("%+v: %v", test.record, got)
		}
	}
}
