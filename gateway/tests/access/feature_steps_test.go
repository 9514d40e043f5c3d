package access_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

type markSettings struct {
	Header string `json:"header"`
	Count  int    `json:"count"`
}

// mark returns a step that puts the principal that it has seen into the response.
func mark(s markSettings) (exchange.Step, error) {
	switch s.Header {
	case "":
		return exchange.Step{}, spec.Faults{{Field: "header", Problem: "is missing"}}
	case "panic":
		panic("in the factory, on purpose")
	}
	seen := new(exchange.Slot[string])
	return exchange.Step{
		Request:  func(x *exchange.Exchange) bool { seen.Set(x, "<"+x.Principal+">"); return true },
		Response: func(x *exchange.Exchange) { x.Response.Fields.Add(s.Header, fmt.Append(nil, seen.Get(x), s.Count)) },
	}, nil
}

// misbehave is a step that does what the header X-Do says. Without it, the request is refused.
func misbehave(json.RawMessage) (exchange.Step, error) {
	return exchange.Step{
		Request: func(x *exchange.Exchange) bool {
			switch string(x.Request.Fields.Get("X-Do")) {
			case "panic":
				panic("in the request, on purpose")
			case "panic in the request's body":
				x.Request.Body, x.Request.ContentLength = panicking{}, -1
			case "panic in a hook":
				x.OnFinish(panicking{})
			case "choose the tenant":
				x.Tenant = "acme"
			case "stop silently":
				return false
			case "respond and continue":
				x.Fail(exchange.Problem{Status: 403, Code: "not_you"})
			case "":
				x.Fail(exchange.Problem{Status: 403, Code: "not_you"})
				return false
			}
			return true
		},
		Response: func(x *exchange.Exchange) {
			switch string(x.Request.Fields.Get("X-Do")) {
			case "panic later":
				panic("in the response, on purpose")
			case "drop the response":
				x.DropResponse()
			case "panic in Close":
				x.Response.Body = panickingCloser{x.Response.Body}
			}
		},
	}, nil
}

type panicking struct{ _ []byte } // not comparable

func (panicking) Read([]byte) (int, error)           { panic("in Read, on purpose") }
func (panicking) Finished(*exchange.Exchange, error) { panic("in a hook, on purpose") }

type panickingCloser struct{ io.ReadCloser }

func (c panickingCloser) Close() error {
	c.ReadCloser.Close()
	panic("in Close, on purpose")
}

var factories = []gateway.StepFactory{
	{Name: "early", New: gateway.WithSettings(mark), BeforeAuthentication: true, NoAccessControl: true},
	{Name: "late", New: gateway.WithSettings(mark), NoAccessControl: true, NonBlocking: true},
	{Name: "gate", New: misbehave},
}

func startWithSteps(t *testing.T, static string) *gatewaytest.Fixture {
	return gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, static), Steps: factories})
}

func TestCustomStepsRunAroundAuthentication(t *testing.T) {
	f := startWithSteps(t, consumers)
	f.Put("gateway/routes/shop", `{"path":"/shop","respond":{},"credentials":{"apiKey":{}},"steps":[
		{"name":"late","config":{"header":"X-Seen","count":1}},{"name":"early","config":{"header":"X-Seen"}},{"name":"late","config":{"header":"X-Seen","count":2}}]}`)
	if got, want := f.Get("/shop", "X-API-Key: ann").Header["X-Seen"], []string{"<>0", "<ann>1", "<ann>2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := f.Get("/shop").Header["X-Seen"], []string{"<>0", "1", "2"}; !slices.Equal(got, want) {
		t.Errorf("without a key: got %q, want %q", got, want)
	}
	e, _ := f.Gateway.Table().Explain(gateway.Question{URL: "/shop", Fields: exchange.Fields{{Name: []byte("X-API-Key"), Value: []byte("ann")}}})
	names := slices.DeleteFunc(e.Steps, func(s exchange.StepReport) bool { return s.Name != "early" && s.Name != "late" })
	if fmt.Sprint(names) != "[{early true false } {late true false } {late true false }]" {
		t.Errorf("explained as %v", names)
	}
	f.Put("gateway/routes/closed", `{"path":"/closed","respond":{},"steps":[{"name":"gate"},{"name":"late","config":{"header":"a"}},{"name":"early","config":{"header":"a"}}]}`)
	if got := f.Explain("/closed").UnreachedSteps; !slices.Equal(got, []string{"late"}) {
		t.Errorf("the unreached steps are %q", got)
	}
}

func TestMistakesOfACustomStepAffectOneRequest(t *testing.T) {
	f := startWithSteps(t, "config: {tenancy: {domain: t.test}}")
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "a")+`"],"steps":[{"name":"gate"}],"requireTenant":false,"limits":{"maxConcurrent":1},"cors":{"origins":["*"]}}`)
	for _, do := range []string{"panic", "panic later", "stop silently", "drop the response", "panic in the request's body", "choose the tenant"} {
		got := f.Get("/r", "X-Do: "+do, "Origin: https://a.example")
		if got.WantProblem(t, 500, "internal_error"); got.Header.Get("Access-Control-Allow-Origin") == "" {
			t.Errorf("%s: the route's other steps have not seen the response", do)
		}
		f.Get("/r", "X-Do: nothing").Seen(t)
	}
	for _, do := range []string{"panic in a hook", "panic in Close"} {
		f.Get("/r", "X-Do: "+do).Seen(t)
		f.Get("/r", "X-Do: nothing").Seen(t) // the hook of the limit has run
	}
	f.Get("/r", "X-Do: respond and continue").WantProblem(t, 403, "not_you")
	e, _ := f.Gateway.Table().Explain(gateway.Question{URL: "/r", Fields: exchange.Fields{{Name: []byte("X-Do"), Value: []byte("panic")}}})
	if e.Status != 500 {
		t.Errorf("a panic is explained as %d", e.Status)
	}
	if !gatewaytest.OverNetHTTP {
		for _, do := range []string{"panic in a hook", "panic in Close"} {
			f.Put("gateway/routes/r", `{"path":"/r","backends":["`+gatewaytest.Backend(t, "a")+`"],"steps":[{"name":"gate"}],"requireTenant":false}`)
			get(gatewaytest.DialHTTP2(t, f), "/r", "x-do: "+do)
		}
	}
}

func TestSettingsOfCustomStepsAreValidated(t *testing.T) {
	f := startWithSteps(t, "")
	for step, want := range map[string]string{
		`{"name":"late"}`: "steps[0].config.header: is missing",
		`{"name":"late","config":{"header":"a","cuont":1}}`:        `steps[0].config: unknown field "cuont"`,
		`{"name":"late","config":{"header":"a","count":"1"}}`:      "steps[0].config.count: expected a number, without quotes",
		`{"name":"late","config":{"header":"panic"}}`:              "steps[0].config: the step panicked: in the factory, on purpose",
		`{"name":"late","config":[1]}`:                             "expected fields, not a list",
		`{"name":"Late"}`:                                          "has no such step; it has early, late, gate",
		`{"name":"gate"}` + strings.Repeat(`,{"name":"gate"}`, 16): "the maximum is 16",
	} {
		err := f.Check(kv.Put("gateway/routes/r", []byte(`{"path":"/r","respond":{},"steps":[`+step+`]}`)))
		if !errors.As(err, new(spec.Faults)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", step, err, want)
		}
	}
}

// Neither the last good version nor the file's route may be served in its place, even if the step restricts nothing.
func TestRouteIsNeverServedWithoutItsStep(t *testing.T) {
	f := gatewaytest.Start(t, `routes: {r: {path: /r, respond: {}}}`)
	f.Put("gateway/routes/r", `{"path":"/r","respond":{}}`)
	f.Put("gateway/routes/r", `{"path":"/r","respond":{},"steps":[{"name":"late","config":{"header":"X-Seen"}}]}`)
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	a := gatewaytest.AnnounceTo(t, f)
	a.Announce("other/1", "/r", gatewaytest.Backend(t, "a"))
	f.Get("/r").WantProblem(t, 503, "route_quarantined")
	if err := f.Check(kv.Put("gateway/routes/s", []byte(`{"path":"/s","respond":{}}`)), kv.Delete("gateway/routes/r")); err != nil {
		t.Errorf("other writes are refused: %v", err)
	}
	if err := f.Check(kv.Put("gateway/routes/r", []byte(`{"enabled":false,"steps":[{"name":"late"}]}`))); err != nil {
		t.Errorf("the route can't be switched off: %v", err)
	}
}

func TestFactoryDecidesWhetherItsStepRestrictsAccess(t *testing.T) {
	f := startWithSteps(t, `
routes:
  closed: {path: "/closed/{**r}", backends: ["http://127.0.0.1:1"], steps: [{name: early, config: {header: X-Seen}}, {name: gate}]}
  open: {path: "/open/{**r}", backends: ["http://127.0.0.1:1"], steps: [{name: early, config: {header: X-Seen}}]}
`)
	if open := f.Gateway.Table().Exposure().Open; !slices.Equal(open, []string{"open"}) {
		t.Errorf("open routes: %q", open)
	}
	a, service := gatewaytest.AnnounceTo(t, f), gatewaytest.Backend(t, "service")
	a.Announce("a/1", "/closed/a", service)
	a.Announce("b/1", "/open/b", service)
	f.Get("/closed/a").WantProblem(t, 403, "not_you")
	if got := f.Get("/closed/a", "X-Do: nothing"); got.Seen(t).Backend != "service" || got.Header.Get("X-Seen") == "" {
		t.Errorf("an admitted request got %v", got.Header)
	}
	f.Get("/open/b").Seen(t)
	for id, want := range map[string]int{"closed": 1, "open": 0} {
		after := `{"path":"/` + id + `/{**r}","respond":{}}`
		if got := f.Gateway.Table().Unenforced("gateway/routes/"+id, nil, []byte(after)); len(got) != want {
			t.Errorf("removing the steps of %s: got the notices %v, want %d", id, got, want)
		}
	}
}

func TestInvalidStepFactories(t *testing.T) {
	for want, steps := range map[string][]gateway.StepFactory{
		"listed twice":    {factories[0], factories[0]},
		"no function New": {{Name: "a"}},
		`"a b": name`:     {{Name: "a b", New: misbehave}},
	} {
		f := gatewaytest.NewFixture(t, gatewaytest.NewStore(t), gateway.Options{Steps: steps})
		if err := f.Gateway.Load(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		f.Gateway.Close()
	}
}

func TestFaultOfAStepHidesVariables(t *testing.T) {
	t.Setenv("STEP_SECRET", "very-secret")
	quote := gateway.StepFactory{Name: "quote", New: func(config json.RawMessage) (exchange.Step, error) {
		return exchange.Step{}, fmt.Errorf("bad %s", config)
	}}
	file := gatewaytest.Parse(t, `routes: {r: {path: /r, respond: {}, steps: [{name: quote, config: {key: "${STEP_SECRET}"}}]}}`)
	f := gatewaytest.NewFixture(t, gatewaytest.NewStore(t), gateway.Options{Static: file, Steps: []gateway.StepFactory{quote}})
	defer f.Gateway.Close()
	if err := f.Gateway.Load(); err == nil || !strings.Contains(err.Error(), `bad {"key":"${STEP_SECRET}"}`) {
		t.Errorf("got %v", err)
	}
}
