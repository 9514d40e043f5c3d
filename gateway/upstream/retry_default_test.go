package upstream

import (
	"strings"
	"testing"
	"testing/synctest"

	"grapevine/gateway/exchange"
)

func TestWhatIsRepeatedAfterABreak(t *testing.T) {
	for name, c := range map[string]struct {
		instances             int
		mode, method          string
		route, defaults, body string
		hasSession            bool
		want                  int64 // executions
	}{
		"GET":                         {instances: 4, mode: "reset", method: "GET", want: 2},
		"HEAD":                        {instances: 4, mode: "reset", method: "HEAD", want: 2},
		"OPTIONS":                     {instances: 4, mode: "reset", method: "OPTIONS", want: 2},
		"with the profile":            {instances: 4, mode: "reset", method: "GET", defaults: "profile=resilient", want: 2},
		"POST":                        {instances: 4, mode: "reset", method: "POST", want: 1},
		"DELETE":                      {instances: 4, mode: "reset", method: "DELETE", want: 1},
		"a body":                      {instances: 4, mode: "reset", method: "GET", body: "a", want: 1},
		"a sole instance":             {instances: 1, mode: "reset", method: "GET", want: 1},
		"a session":                   {instances: 4, mode: "reset", method: "GET", hasSession: true, want: 1},
		"a part of a response":        {instances: 4, mode: "partial", method: "GET", want: 1},
		"a timeout":                   {instances: 4, mode: "hang", method: "GET", want: 1},
		"a status":                    {instances: 4, mode: "502", method: "GET", want: 1},
		"declined by the route":       {instances: 4, mode: "reset", method: "GET", route: `,"retry":{"attempts":0}`, want: 1},
		"declined for all the routes": {instances: 4, mode: "reset", method: "GET", defaults: "retry.attempts=0", want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, c.instances, `,"affinity":{"cookie":"a"}`, func(s *service) {
				if c.defaults != "" {
					s.setDefaults(c.defaults)
				}
				s.put("gateway/routes/r", `{"path":"/r","cluster":"c"`+c.route+`}`)
				setMode(c.mode, s.instances...)
				s.send(func(x *exchange.Exchange) {
					x.Request.Method = c.method
					if c.body != "" {
						x.Request.Body, x.Request.ContentLength = strings.NewReader(c.body), int64(len(c.body))
					}
					if c.hasSession {
						x.Request.Fields.Add("Cookie", s.cluster("c").affinity.lines[0].plain)
					}
				})
				s.clients.Wait()
				var executions int64
				for _, i := range s.instances {
					s.wantBetween("executions at one instance", &i.received, 0, 1)
					executions += i.received.Load()
				}
				if executions != c.want {
					s.t.Errorf("got %d executions, want %d", executions, c.want)
				}
			})
		})
	}
}

func TestCrashLosesNoGetBeyondTheRetryBudget(t *testing.T) {
	withService(t, 2, "", func(s *service) {
		setMode("reset", s.instances[0])
		for range 40 {
			s.send()
			synctest.Wait()
		}
		s.clients.Wait()
		s.wantBetween("broken requests", &s.instances[0].received, 2*minRetryBudget, 40)
		s.wantBetween("lost requests", &s.lost, 0, 0)
	})
}
