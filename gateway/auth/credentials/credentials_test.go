package credentials

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// secretHash is a hash of "secret" that is quick to check.
const secretHash = "{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="

func withKeys(keys ...string) *spec.Consumer {
	c := &spec.Consumer{Password: secretHash}
	for _, key := range keys {
		c.Keys = append(c.Keys, spec.TokenHash(fmt.Sprintf("%x", sha256.Sum256([]byte(key)))))
	}
	return c
}

func login(name, password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

func request(target string, headers ...string) *exchange.Exchange {
	x := &exchange.Exchange{Request: exchange.Request{Target: []byte(target)}}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		x.Request.Fields.Add(name, []byte(value))
	}
	return x
}

// outcome returns the code of a refusal, or the caller with what the backend gets.
func outcome(c *Checker, s *spec.Credentials, x *exchange.Exchange) string {
	if !c.Step("shop", s).Request(x) {
		return x.Reason
	}
	text := x.Principal + " " + string(x.Request.Target)
	for _, f := range x.Request.Fields {
		text += " " + string(f.Name)
	}
	return text
}

func TestWhoIsIdentifiedAndWhatIsRemoved(t *testing.T) {
	c := NewChecker()
	bob, elsewhere := withKeys(""), withKeys("other")
	bob.Username = "Bob@shop.test"
	elsewhere.Routes = []spec.RoutePattern{"pay"}
	c.Use(NewConsumers(map[string]*spec.Consumer{"ann": withKeys("k"), "bob": bob, "eve": elsewhere}))
	header := &spec.Credentials{APIKey: &spec.APIKey{}}
	query := &spec.Credentials{APIKey: &spec.APIKey{Query: "key"}}
	scheme := &spec.Credentials{APIKey: &spec.APIKey{Scheme: "Bearer"}}
	password := &spec.Credentials{Basic: true}
	both := &spec.Credentials{APIKey: &spec.APIKey{}, Basic: true}
	users := &spec.Credentials{Basic: true, Users: "ann:" + secretHash + "\nann:$apr1$r31abcde$9JvXP2WP.lqEfqAWt6uod/\n"}
	for i, tt := range []struct {
		rule *spec.Credentials
		x    *exchange.Exchange
		want string
	}{
		{header, request("/?key=k&=1&&b", "X-API-Key: k"), "ann /?key=k&=1&&b"},
		{header, request("/?=k"), "credentials_missing"},
		{header, request("/", "X-API-Key: k", login("a", "b")), "ann / Authorization"},
		{header, request("/", login("ann", "secret")), "credentials_missing"},
		{header, request("/", "X-API-Key: "), "credentials_wrong"},
		{header, request("/", "X-API-Key: K"), "credentials_wrong"},
		{header, request("/", "X-API-Key: k", "X-API-Key: k"), "credentials_ambiguous"},
		{header, request("/", "X-API-Key: other"), "consumer_not_allowed"},
		{&spec.Credentials{APIKey: &spec.APIKey{}, Forward: true}, request("/", "X-API-Key: k"), "ann / X-API-Key"},
		{query, request("/?a=1&key=k&b=%20"), "ann /?a=1&b=%20"},
		{query, request("/?key=k"), "ann /"},
		{query, request("/?key=k", "X-API-Key: k"), "credentials_ambiguous"},
		{query, request("/?a=1;key=k"), "ambiguous_query"},
		{query, request("/?a=1;b&key=k"), "ann /?a=1;b"},
		{query, request("/?a=1;b=2", "X-API-Key: k"), "ann /?a=1;b=2"},
		{scheme, request("/", "Authorization: bearer  k"), "ann /"},
		{scheme, request("/", "Authorization: Token k"), "credentials_missing"},
		{&spec.Credentials{APIKey: &spec.APIKey{Scheme: "Bearer", Query: "key"}}, request("/?key=k", "Authorization: Token t"), "ann / Authorization"},
		{password, request("/", login("ANN", "secret"), "X-API-Key: k"), "ann / X-API-Key"},
		{password, request("/", login("bob@SHOP.test", "secret"), "Authorization: Bearer t"), "bob /"},
		{password, request("/", login("ann", "secret"), login("ann", "secret")), "credentials_ambiguous"},
		{password, request("/", login("ann", "")), "credentials_wrong"},
		{password, request("/", login("ann", "secret")+"!"), "credentials_wrong"},
		{password, request("/", "Authorization: Bearer t"), "credentials_missing"},
		{both, request("/", "X-API-Key: k", "Authorization: Bearer t"), "ann / Authorization"},
		{both, request("/", login("bob", "secret")), "bob /"},
		{users, request("/", login("ann", "secret")), "shop:ann /"},
		{users, request("/", login("bob", "secret")), "credentials_wrong"},
	} {
		if got := outcome(c, tt.rule, tt.x); got != tt.want {
			t.Errorf("row %d: %q, want %q", i, got, tt.want)
		}
	}
}

func TestRefusalSaysWhatTheRouteNeeds(t *testing.T) {
	for rule, want := range map[*spec.Credentials]string{
		{APIKey: &spec.APIKey{}}:      `This route needs an API key in the header X-API-Key. ApiKey realm="shop"`,
		{Basic: true, Realm: "Staff"}: `This route needs a name and password. Basic realm="Staff", charset="UTF-8"`,
		{APIKey: &spec.APIKey{Scheme: "Bearer", Query: "key"}, Basic: true}: "This route needs an API key in the header Authorization: Bearer KEY " +
			`or the query parameter key, or a name and password. Bearer realm="shop", Basic realm="shop", charset="UTF-8"`,
	} {
		x := request("/")
		outcome(NewChecker(), rule, x)
		if got := x.Detail + " " + string(x.Response.Fields.Joined("WWW-Authenticate")); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestDryRunRecordsTheRefusalAndContinues(t *testing.T) {
	x := request("/")
	x.DryRun = &exchange.DryRun{Steps: make([]exchange.StepReport, 1)}
	if !NewChecker().Step("shop", &spec.Credentials{Basic: true}).Request(x) || x.DryRun.Code != "credentials_missing" || x.Response.Status != 0 {
		t.Errorf("%+v, status %d", x.DryRun, x.Response.Status)
	}
}

func TestExpiredConsumerIsRefusedButNamed(t *testing.T) {
	now := time.Date(2026, 1, 10, 12, 0, 0, 0, time.UTC)
	ann := withKeys("k")
	ann.Expires = spec.Time{Time: now}
	ann.Limits = &spec.ConsumerLimits{Rate: "gold"}
	for at, want := range map[time.Time]string{now.Add(-time.Second): "ann /", now: "credentials_wrong"} {
		c := NewChecker()
		c.SetClock(func() time.Time { return at })
		c.Change(map[string]*spec.Consumer{"ann": ann})
		x := request("/", "X-API-Key: k")
		got := outcome(c, &spec.Credentials{APIKey: &spec.APIKey{}}, x)
		if name, plan := ConsumerOf(x); got != want || name != "ann" || plan != "gold" {
			t.Errorf("at %s: %s, consumer %q with plan %q", at, got, name, plan)
		}
	}
}

func TestSharedKeyWorksOnlyWhenOneConsumerIsLeft(t *testing.T) {
	c := NewChecker()
	disabled := withKeys("k")
	disabled.Enabled = new(false)
	for i, step := range []struct {
		changes map[string]*spec.Consumer
		want    string
	}{
		{map[string]*spec.Consumer{"ann": withKeys("k")}, "ann /"},
		{map[string]*spec.Consumer{"bob": withKeys("b", "k")}, "credentials_wrong"},
		{map[string]*spec.Consumer{"ann": disabled}, "bob /"},
		{map[string]*spec.Consumer{"bob": withKeys("k")}, "bob /"},
		{map[string]*spec.Consumer{"bob": nil}, "credentials_wrong"},
	} {
		c.Change(step.changes)
		if got := outcome(c, &spec.Credentials{APIKey: &spec.APIKey{}}, request("/", "X-API-Key: k")); got != step.want {
			t.Errorf("step %d: %s, want %s", i, got, step.want)
		}
	}
	for _, part := range c.consumers.Load().byKey {
		if len(part) > 0 {
			t.Errorf("the keys of removed consumers are kept: %v", part)
		}
	}
}

// While all places for checks are taken, only the passwords that need a check wait.
func TestWhichPasswordsNeedACheck(t *testing.T) {
	c := NewChecker()
	c.Change(map[string]*spec.Consumer{"ann": withKeys()})
	ask := func(password string) string {
		x := request("/", login("ann", password))
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		x.SetContext(gone)
		return outcome(c, &spec.Credentials{Basic: true}, x)
	}
	free := c.passwords.checks.free
	ask("secret")
	if c.passwords.checks.free != free {
		t.Error("a check has kept its place")
	}
	c.passwords.checks.free = 0
	for password, want := range map[string]string{
		"secret":                "ann /",
		"":                      "credentials_wrong",
		strings.Repeat("p", 72): "too_many_passwords",
		strings.Repeat("p", 73): "credentials_wrong",
	} {
		if got := ask(password); got != want {
			t.Errorf("%q: %s, want %s", password, got, want)
		}
	}
}
