package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/panics"
	"grapevine/internal/base/xslices"
)

// This file builds custom steps. A custom step is request handling in Go that a program adds when it embeds the gateway. The program
// registers a factory under a name. A route lists that name in its field steps, with settings from which the factory builds the
// step.

// Step is a custom step that was built from a route's settings.
type Step struct {
	exchange.Step
	Factory *exchange.StepFactory
}

// builtStep is the result of a factory. The faults have no key, and their fields are relative to the step.
type builtStep struct {
	step   Step
	faults spec.Faults
}

// steps builds the custom steps of a route. They must not be used if there are faults.
func (p *planner) steps(key string, r *spec.Route) (steps []Step, faults spec.Faults) {
	for i, s := range r.Steps {
		if !r.IsEnabled() && factoryOf(p.Steps, s.Name) == nil { // so that a route can be switched off on any node
			continue
		}
		id := string(s.Name) + string(s.Config)
		built, known := p.builtSteps[id]
		if !known {
			built = buildStep(p.Steps, s)
			if p.builtSteps == nil {
				p.builtSteps = map[string]builtStep{}
			}
			p.builtSteps[id] = built
		}
		for _, f := range built.faults {
			f.Key = key
			f.Field = fmt.Sprintf("steps[%d].%s", i, f.Field)
			if r == p.Static.Routes[IDOf(key)] { // a factory may quote its settings, whose variables may be secret
				hide := p.hideVariables()
				f.Field = hide(f.Field)
				f.Value = hide(f.Value)
				f.Problem = hide(f.Problem)
			}
			f.Problem = fmt.Sprintf("%.*s", maxStepProblem, f.Problem)
			faults = append(faults, f)
		}
		steps = append(steps, built.step)
	}
	return steps, faults
}

// hideVariables returns a function that replaces the values of the static file's variables in a text with their ${NAME}.
func (p *planner) hideVariables() func(string) string {
	if p.variables == nil {
		p.variables = p.Static.HideVariables()
	}
	return p.variables.Replace
}

// factoryOf returns the factory with the given name, or nil.
func factoryOf(factories []exchange.StepFactory, name spec.Name) *exchange.StepFactory {
	if i := slices.IndexFunc(factories, func(f exchange.StepFactory) bool { return f.Name == string(name) }); i >= 0 {
		return &factories[i]
	}
	return nil
}

// buildStep calls the factory of a step with the step's settings. A missing factory, an error and a panic all become faults.
func buildStep(factories []exchange.StepFactory, s spec.Step) (built builtStep) {
	factory := factoryOf(factories, s.Name)
	if factory == nil {
		return builtStep{faults: spec.Faults{{Field: "name", Value: string(s.Name), Problem: noSuchStep(factories)}}}
	}
	defer func() {
		if cause := recover(); cause != nil {
			panics.Recovered(cause)
			built = builtStep{faults: spec.Faults{{Field: "config", Problem: fmt.Sprint("the step panicked: ", cause)}}}
		}
	}()
	config := json.RawMessage("{}")
	if s.Config != nil {
		config = slices.Clone(s.Config)
	}
	step, err := factory.New(config)
	if err == nil {
		return builtStep{step: Step{step, factory}}
	}
	faults, _ := errors.AsType[spec.Faults](err)
	if len(faults) == 0 {
		faults = spec.Faults{{Problem: err.Error()}}
	}
	for _, f := range faults {
		field := strings.TrimSuffix("config."+f.Field, ".")
		built.faults = append(built.faults, spec.Fault{Field: field, Value: f.Value, Problem: f.Problem})
	}
	return built
}

// maxStepProblem limits the length of a factory's error, which may quote the settings.
const maxStepProblem = 500

// noSuchStep returns the text of the fault for a step that has no factory.
func noSuchStep(factories []exchange.StepFactory) string {
	if len(factories) == 0 {
		return "this node's program has no custom steps: run a program that was built with the step"
	}
	var names []string
	for _, f := range factories {
		names = append(names, f.Name)
	}
	return "this node's program has no such step; it has " + strings.Join(names, ", ")
}

// WithRestrictingSteps returns r with only those custom steps that may restrict access: it drops the steps whose factory has
// NoAccessControl. All comparisons of access use this form of a route. It returns r itself if there is nothing to drop.
func WithRestrictingSteps(factories []exchange.StepFactory, r *spec.Route) *spec.Route {
	isOpen := func(s spec.Step) bool {
		f := factoryOf(factories, s.Name)
		return f != nil && f.NoAccessControl
	}
	if !slices.ContainsFunc(r.Steps, isOpen) {
		return r
	}
	rest := *r
	rest.Steps = xslices.Without(r.Steps, isOpen)
	return &rest
}
