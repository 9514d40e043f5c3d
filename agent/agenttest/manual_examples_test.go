package agenttest_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

// manualExample is a configuration from the manual.
type manualExample struct {
	place string
	file  exampleFile
}

// exampleFile has the sections of a configuration file that can close a path, or that routes refer to.
type exampleFile struct {
	Routes       map[string]object `json:"routes,omitempty"`
	Config       object            `json:"config,omitempty"`
	Requirements object            `json:"requirements,omitempty"`
	Clusters     object            `json:"clusters,omitempty"`
	Policies     object            `json:"policies,omitempty"`
	Secrets      object            `json:"secrets,omitempty"`
	Listeners    object            `json:"listeners,omitempty"`
}

var (
	codeBlock = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```")
	setKey    = regexp.MustCompile(`(?m)^(?:\$ )?agent config set (?:--merge )?gateway/(routes|config|requirements)/(\S+) (?:--merge )?('[^']*'|\S+).*`)
	variable  = regexp.MustCompile(`\$\{\w+\}`)
)

// closingExamples returns the examples of the README and the guides that close a path.
func closingExamples(t *testing.T) (found []manualExample) {
	pages, _ := filepath.Glob("../../docs/guides/*.md")
	for _, page := range append(pages, "../../README.md") {
		content, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		text := variable.ReplaceAllString(string(content), "example.com")
		written := writtenKeys{"routes": {}, "config": {}, "requirements": {}}
		for _, at := range codeBlock.FindAllStringSubmatchIndex(text, -1) {
			place := fmt.Sprintf("%s:%d", filepath.Base(page), 1+strings.Count(text[:at[0]], "\n"))
			language, block := text[at[2]:at[3]], text[at[4]:at[5]]
			file, err := written.exampleIn(block)
			if err != nil && language == "yaml" && strings.Contains("\n"+block, "\nroutes:") {
				t.Errorf("%s: %v", place, err)
			}
			maps.DeleteFunc(file.Routes, func(_ string, value object) bool { return routeFrom(value).IsSettings() }) // they have no path to close
			if err == nil && file.closes() {
				found = append(found, manualExample{place, file})
			}
		}
	}
	return found
}

// writtenKeys has what the commands of a page have written so far, by section and name.
type writtenKeys map[string]map[string]json.RawMessage

// exampleIn reads a block as commands, as some fields of a route, or as a file.
func (w writtenKeys) exampleIn(block string) (file exampleFile, err error) {
	if commands := setKey.FindAllStringSubmatch(block, -1); commands != nil {
		for _, c := range commands {
			w.set(c[1], c[2], strings.Trim(c[3], "'"), strings.Contains(c[0], "--merge"))
		}
		err = json.Unmarshal(spec.Encode(w), &file)
		return file, err
	}
	if route, err := spec.Merge("gateway/routes/any", spec.Encode(anyRoute()), []byte(block), spec.FormYAML); err == nil {
		block = `{"routes":{"any":` + string(route.JSON) + `}}`
	}
	parsed, err := spec.ParseFiles(spec.Input{Name: "example.yaml", Data: []byte(block)})
	if err != nil {
		return file, err
	}
	keys := writtenKeys{
		"routes": encodeEach(parsed.Routes), "requirements": encodeEach(parsed.Requirements),
		"clusters": encodeEach(parsed.Clusters), "policies": encodeEach(parsed.Policies), "config": {},
	}
	for name, section := range parsed.Config {
		keys["config"][name] = section.JSON
	}
	err = json.Unmarshal(spec.Encode(keys), &file)
	return file, err
}

func encodeEach[T any](values map[string]*T) map[string]json.RawMessage {
	encoded := map[string]json.RawMessage{}
	for name, value := range values {
		encoded[name] = spec.Encode(value)
	}
	return encoded
}

// set skips the values that are incomplete, because they are merged into a key from elsewhere.
func (w writtenKeys) set(section, name, value string, merge bool) {
	old := w[section][name]
	if old == nil || !merge {
		old = []byte("{}")
	}
	form := spec.FormShorthand
	if strings.HasPrefix(value, "{") {
		form = spec.FormYAML
	}
	if decoded, err := spec.Merge("gateway/"+section+"/"+name, old, []byte(value), form); err == nil {
		w[section][name] = decoded.JSON
	}
}

// anyRoute completes the examples that don't show a whole route.
func anyRoute() object {
	return object{"hosts": []string{"site.test"}, "path": "/any/{**rest}", "backends": []string{"http://127.0.0.1:1"}}
}

var closingSetting = regexp.MustCompile(`"required"|"clientCertificates"|"ipAllowList"`)

func (f exampleFile) closes() bool {
	for _, value := range f.Routes {
		if closesPath(routeFrom(value)) {
			return true
		}
	}
	return len(f.Requirements) > 0 || closingSetting.MatchString(encode(f.Config))
}

// routeFrom returns nil if the value is not a route.
func routeFrom(value object) *spec.Route {
	decoded, _ := spec.Decode("gateway/routes/any", spec.Encode(value), spec.FormJSON)
	route, _ := decoded.Value.(*spec.Route)
	return route
}

func closesPath(r *spec.Route) bool {
	if r == nil {
		return false
	}
	return r.RestrictsAccess() || (r.Respond != nil && r.Respond.Status/100 == 4)
}
