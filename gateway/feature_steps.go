package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/customstep"
)

// StepFactory makes a custom step for Options.Steps. Gateway.Check refuses a route whose step is missing there, or
// refuses its settings. If such a route is stored anyway, it responds with 503.
type StepFactory = exchange.StepFactory

// WithSettings returns a StepFactory.New that decodes the settings into a T. Unknown fields are errors.
func WithSettings[T any](build func(settings T) (exchange.Step, error)) func(json.RawMessage) (exchange.Step, error) {
	return func(config json.RawMessage) (exchange.Step, error) {
		var settings T
		d := json.NewDecoder(bytes.NewReader(config))
		d.DisallowUnknownFields()
		err := d.Decode(&settings)
		if wrong, is := errors.AsType[*json.UnmarshalTypeError](err); is {
			return exchange.Step{}, spec.Faults{{Field: wrong.Field, Problem: typeProblem(wrong)}}
		}
		if err != nil {
			return exchange.Step{}, errors.New(strings.TrimPrefix(err.Error(), "json: "))
		}
		return build(settings)
	}
}

func typeProblem(wrong *json.UnmarshalTypeError) string {
	value, _, _ := strings.Cut(wrong.Value, " ") // a number is followed by its value
	switch kind := wrong.Type.Kind(); {
	case kind == reflect.Slice || kind == reflect.Array:
		return "expected a list"
	case kind == reflect.Struct || kind == reflect.Map:
		return "expected fields"
	case kind == reflect.String && (value == "number" || value == "bool"):
		return "expected text: put it in quotes"
	case kind == reflect.String:
		return "expected text"
	case kind == reflect.Bool:
		return "expected true or false, without quotes"
	case value == "number":
		return "is not a valid " + kind.String()
	}
	return "expected a number, without quotes"
}

// CheckStepFactories returns an error if routes could not select one of the factories. Load calls it.
func CheckStepFactories(factories []StepFactory) error {
	seen := map[string]bool{}
	for _, f := range factories {
		var name spec.Name
		switch err := name.UnmarshalText([]byte(f.Name)); {
		case err != nil:
			return fmt.Errorf("custom step %q: name: %w", f.Name, err)
		case seen[f.Name]:
			return fmt.Errorf("custom step %q is listed twice", f.Name)
		case f.New == nil:
			return fmt.Errorf("custom step %q has no function New", f.Name)
		}
		seen[f.Name] = true
	}
	return nil
}

// customSteps returns the route's custom steps that belong to this place in the list.
func (c *compiler) customSteps(r *plan.Route, place bool) (steps exchange.Steps) {
	for _, s := range stepsAt(r, place) {
		steps = append(steps, customstep.New(s.Step, s.Factory, c.plan.Settings.Tenancy != nil, c.gateway.logger))
	}
	return steps
}

func stepsAt(r *plan.Route, place bool) (steps []plan.Step) {
	for _, s := range r.Steps {
		if !r.Invalid && s.Factory.BeforeAuthentication != place {
			steps = append(steps, s)
		}
	}
	return steps
}

// unreachedSteps returns the names of the custom steps that an explained request has not reached.
func unreachedSteps(r *plan.Route, reached []exchange.StepReport) (names []string) {
	for _, s := range append(stepsAt(r, beforeIdentity), stepsAt(r, afterIdentity)...) {
		names = append(names, s.Factory.Name)
	}
	for _, s := range reached {
		if s.Custom {
			names = names[1:]
		}
	}
	return names
}
