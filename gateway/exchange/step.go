package exchange

import "encoding/json"

// Step is one feature of a route, such as its limits. Its functions are called by many goroutines at the same
// time. A constructor returns the zero Step if the route doesn't use the feature; NewSteps leaves it out.
type Step struct {
	// Name is a word or two for the output of "agent routes explain".
	Name string
	// Request is called before the request is forwarded; nil does nothing. It may change x.Request, set
	// x.Principal and x.Tenant, or answer with x.Respond or x.Fail. It returns true to go on to the next step,
	// and false if it has answered or the client has left.
	//
	// If x.DryRun is set, the request is only being explained by "agent routes explain". Request then must have
	// no effect outside of x: it counts nothing and calls no other service. A step that only reads and changes x
	// needs no special case for this.
	Request func(x *Exchange) bool
	// Response may change the status and header of any response, including the responses of earlier steps. nil
	// does nothing.
	Response func(x *Exchange)
}

// Steps are the steps of a route, in order.
type Steps []Step

// NewSteps returns the steps that have a function.
func NewSteps(steps ...Step) Steps { return JoinSteps(steps) }

// JoinSteps is like NewSteps for several lists.
func JoinSteps(lists ...Steps) Steps {
	used := make(Steps, 0, 32) // a constant size, so that it stays on the stack
	for _, steps := range lists {
		for _, step := range steps {
			if step.Request != nil || step.Response != nil {
				used = append(used, step)
			}
		}
	}
	return append(Steps(nil), used...) // without unused capacity, since each route keeps its steps
}

// Serve calls Request of each step until one answers, and then Response of all steps,
// in the same order. There is no response if the client has left.
func (s Steps) Serve(x *Exchange) {
	for i := range s {
		if request := s[i].Request; request != nil && !request(x) {
			break
		}
	}
	s.Respond(x)
	x.Response.Routed = true
}

// Respond calls the Response function of each step. If there is no response, it does nothing.
func (s Steps) Respond(x *Exchange) {
	if x.Response.Status == 0 {
		return
	}
	for i := range s {
		if response := s[i].Response; response != nil {
			response(x)
		}
	}
}

// Explain is like Serve for a request that was not really sent. It sets x.DryRun, where
// the steps report what they would do.
func (s Steps) Explain(x *Exchange) {
	x.DryRun = &DryRun{Steps: []StepReport{}}
	for i := range s {
		if s[i].Request == nil {
			continue
		}
		x.DryRun.Steps = append(x.DryRun.Steps, StepReport{Name: s[i].Name})
		if !s[i].Request(x) {
			break
		}
	}
	s.Respond(x)
}

// DryRun holds what the steps report to Explain.
type DryRun struct {
	// Steps are the steps that the request has reached, in order.
	Steps []StepReport
	// Status, Code and Detail describe the first refusal. They are zero if there was none.
	Status       int
	Code, Detail string
	// Setting governs the first refusal. It is "" if that is the usual setting of the code.
	Setting string
	// Observed means that the refusal is expected only because the latest attempts at a service have failed.
	Observed bool
	// Replaced is the route's cluster, if the tenant's own cluster replaces it.
	Replaced string
}

// StepReport describes what one step would do with a request.
type StepReport struct {
	Name    string `json:"name" doc:"name of the step"`
	Custom  bool   `json:"custom,omitempty" doc:"it is a custom step of the program"`
	Refuses bool   `json:"refuses,omitempty" doc:"the step would refuse the request"`
	Note    string `json:"note,omitempty" doc:"remark of the step, if any"`
}

// Note records a remark of the current step, such as how much of a limit is used.
func (d *DryRun) Note(text string) {
	step := &d.Steps[len(d.Steps)-1]
	if step.Note != "" {
		text = step.Note + "; " + text
	}
	step.Note = text
}

// GovernedBy names the setting that causes the current step's refusal, for a code that has several. Call it before
// Refuse or Exchange.Fail. It does nothing if d is nil. {route}, {cluster} and {tenant} stand for the request's ids.
func (d *DryRun) GovernedBy(setting string) {
	if d != nil && d.Status == 0 {
		d.Setting = setting
	}
}

// Refuse records that the current step would refuse the request. x.Fail calls it, so most steps don't need to.
// If a step only calls Refuse and returns true, Explain continues with the next step.
func (d *DryRun) Refuse(status int, code, detail string) {
	d.Steps[len(d.Steps)-1].Refuses = true
	if d.Status == 0 {
		d.Status, d.Code, d.Detail = status, code, detail
	}
}

// StepFactory makes a custom step, which routes select with steps: [{name, config}].
type StepFactory struct {
	// Name consists of letters, digits, - and _.
	Name string
	// New returns the step for a route's settings, which are a JSON object. An error refuses the settings. To name
	// fields, return spec.Faults.
	//
	// New also validates writes that are then refused, and is called again when a route's cluster changes. So it must be
	// fast, have no side effects, and give the same result on all nodes. Routes with equal settings may share a step. Keep
	// state outside of it, by Exchange.Route.
	New func(config json.RawMessage) (Step, error)
	// BeforeAuthentication runs the step before the caller is identified. Otherwise it runs afterwards, and can read
	// Exchange.Principal and Exchange.Identity. In both cases, CORS preflights are answered before it, and it must not
	// change Exchange.Tenant if gateway/config/tenancy is set.
	BeforeAuthentication bool
	// NoAccessControl declares that the step refuses no caller. Otherwise it counts as a restriction of its route, which
	// announced routes can't bypass.
	NoAccessControl bool
	// NonBlocking declares that the step never waits, or calls WillBlock first. Otherwise its requests leave the event
	// loops.
	NonBlocking bool
}
