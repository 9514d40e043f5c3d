package plan

import (
	"encoding/json"
	"testing"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/spec"
)

func TestStandbyNeedsTheClaimsOfItsEndpoint(t *testing.T) {
	var own spec.Endpoint
	if err := json.Unmarshal([]byte(`{"path":"/export","claims":[{"type":"scope","value":"export"}]}`), &own); err != nil {
		t.Fatal(err)
	}
	list := &endpoints.List{Endpoints: []spec.Endpoint{own}, NeedsTokens: true}
	s := &Standby{samePath: true, endpoints: endpoints.NewTable([]*endpoints.List{list})}
	for name, row := range map[string]struct {
		route   *jwtauth.Rule
		elected spec.Endpoint
		want    bool
	}{
		"no token":             {},
		"route's token":        {route: &jwtauth.Rule{Mode: spec.ModeRequired}},
		"endpoint's token":     {elected: spec.Endpoint{RequireAuth: true}},
		"only optional claims": {route: &jwtauth.Rule{Mode: spec.ModeOptional, Claims: own.Claims}},
		"route's claims":       {route: &jwtauth.Rule{Mode: spec.ModeRequired, Claims: own.Claims}, want: true},
		"endpoint's claims":    {elected: own, want: true},
	} {
		r := &Route{Layer: LayerOperator, Spec: new(spec.Route), Tokens: row.route}
		if got := s.Accepts(r, &endpoints.Endpoint{Endpoint: row.elected}, "GET", []byte("/export")); got != row.want {
			t.Errorf("%s: accepted is %t", name, got)
		}
	}
}
