package routecmd

import (
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/upstream"
)

func TestExplanations(t *testing.T) {
	for name, test := range map[string]struct {
		explanation gateway.Explanation
		want        string
	}{
		"forwarded": {
			gateway.Explanation{
				Rev: "1.7", Method: "POST", Host: "api.test", Path: "/shop//x", Match: "/shop/x", Client: "10.0.0.1", Route: "shop",
				Detail: "Of 3 candidates the second is first route whose conditions are met.",
				Candidates: []gateway.Candidate{
					{ID: "beta", Order: -1, Path: "/shop/{**rest}", Source: "operator", State: "failed", Why: `header X-Beta: is not there`},
					{ID: "shop", Host: "*.test", Path: "/shop/{**rest}", Source: "static", State: "taken", Why: "its host is named"},
					{ID: "any", Path: "~ /(shop|market)/[a-z]+/[0-9]{1,10}/(red|green|blue)/x", Source: "static", State: "later", Why: "it names no host"},
				},
				Forward: &upstream.Forward{
					Cluster: "shop", Balancing: "leastRequest", Method: "POST", Target: "/x?a=1", Host: "api.test", Fields: []string{"X-A: 1", "X-B: 2"},
					Destinations: []upstream.ForwardDestination{
						{Address: "http://h:80", Weight: 5, Health: "healthy", Use: "yes"},
						{Address: "http://long.host.test:8080", Weight: 1, InFlight: 12, Health: "unhealthy", Why: "503", Region: "eu", Use: "last"},
					},
					Chosen: "http://h:80", Breaker: &upstream.ForwardBreaker{State: "open", Successes: 3, Failures: 7, OpenForMs: 2500},
				},
			},
			"forwarded: Of 3 candidates the second is first route whose conditions are met.\n" +
				"POST /shop//x, host api.test: taken by route shop\n" +
				"matched as /shop/x\n" +
				"\n" +
				"#  ID    ORDER  HOST    PATH            SOURCE    STATE   WHY\n" +
				"1  beta  -1     -       /shop/{**rest}  operator  failed  header X-Beta: is not there\n" +
				"2  shop  0      *.test  /shop/{**rest}  static    taken   its host is named\n" +
				"3  any   0      -       ~ /(shop|market)/[a-z]+/[0-9]{1,10}/(red|green|blue)/x  static    later   it names no host\n" +
				"\n" +
				"forwarded  POST /x?a=1\n" +
				"host       api.test\n" +
				"fields     X-A: 1\n" +
				"           X-B: 2\n" +
				"cluster    shop, leastRequest\n" +
				"breaker    open, 7 of 10 calls failed, open for another 2.5 s\n" +
				"\n" +
				"DESTINATION                 WEIGHT  IN FLIGHT  HEALTH                 USE\n" +
				"http://h:80                 5       0          healthy                next\n" +
				"http://long.host.test:8080  1       12         unhealthy, in eu: 503  last\n",
		},
		"answered by the route": {
			gateway.Explanation{
				Method: "GET", Path: "/old", Match: "/old", Route: "old", Status: 308, Detail: "Redirects to /new.",
				Candidates: []gateway.Candidate{{ID: "old", Path: "/old", Source: "static", State: "taken", Why: "it is the only one"}},
			},
			"308: Redirects to /new.\n" +
				"GET /old, any host: taken by route old\n" +
				"\n" +
				"#  ID   ORDER  HOST  PATH  SOURCE  STATE  WHY\n" +
				"1  old  0      -     /old  static  taken  it is the only one\n",
		},
		"answered by the gateway": {
			gateway.Explanation{Method: "GET", Path: "/.login/main/logout", Match: "/.login/main/logout", AnsweredBy: "login", Detail: "It belongs to a login."},
			"answered: It belongs to a login.\n" +
				"GET /.login/main/logout, any host: answered by the gateway (login)\n",
		},
		"refused": {
			gateway.Explanation{Method: "GET", Path: "/a\x1b[31m", Status: 400, Code: "bad_path", Detail: `path "/a\x1b[31m": control character 0x1b`, Setting: "pathPolicy"},
			"400 bad_path: path \"/a\\x1b[31m\": control character 0x1b\n" +
				"setting: pathPolicy\n" +
				"GET /a\\x1b[31m, any host: taken by no route\n",
		},
	} {
		var b strings.Builder
		if err := writeExplanation(&b, test.explanation, command.Style{}); err != nil || b.String() != test.want {
			t.Errorf("%s: %v, got\n%swant\n%s", name, err, b.String(), test.want)
		}
	}
	var b strings.Builder
	states := []gateway.Candidate{{State: "taken"}, {State: "failed"}, {State: "later"}}
	if err := candidateTable(states).Write(&b, command.Style{Colour: true}); err != nil || strings.Count(b.String(), "\x1b[0m\n") != 3 {
		t.Errorf("in colour: %v\n%q", err, b.String())
	}
}
