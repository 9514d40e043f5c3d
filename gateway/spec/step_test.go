package spec

import (
	"slices"
	"strings"
	"testing"
)

func TestSettingsOfStepsHaveVariables(t *testing.T) {
	t.Setenv("STEP_PORT", "80")
	file, err := ParseFiles(Input{Name: "a.yaml", Data: []byte(`
routes:
  r:
    path: /
    respond: {}
    steps:
      - name: a
        config:
          text: "${STEP_PORT}"
          list:
            - ${STEP_PORT}
            - $${STEP_PORT}
`)})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := string(file.Routes["r"].Steps[0].Config), `{"list":[80,"${STEP_PORT}"],"text":"80"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if fields, _ := TextsWithVariables("gateway/routes/r", Encode(file.Routes["r"])); !fields["steps[0].config.list[1]"] {
		t.Errorf("an export would not escape the text: %v", fields)
	}
}

func TestStepsThatAreCommentedOut(t *testing.T) {
	_, err := Decode("gateway/routes/r", []byte("path: /\nrespond: {}\nsteps:\n# - name: a\n"), FormYAML)
	if err == nil || !strings.Contains(err.Error(), "steps: has no value") {
		t.Errorf("got %v", err)
	}
}

func TestNoticesOnChangedSteps(t *testing.T) {
	before := &Route{Steps: []Step{{Name: "kept"}, {Name: "changed"}, {Name: "gone"}}}
	after := &Route{Steps: []Step{{Name: "changed", Config: []byte("{}")}, {Name: "kept"}}}
	want := Faults{{Field: "steps", Value: "changed", Problem: "has other settings, which may admit more"}, {Field: "steps", Value: "gone", Problem: notEnforced}}
	if got := Unenforced(before, after); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}
