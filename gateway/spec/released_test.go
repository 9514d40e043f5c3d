//go:build unix

package spec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"

	"pgregory.net/rapid"

	"grapevine/internal/testing/released"
)

// perShape is how many values of each type the test passes to a release.
const perShape = 200

// stored is a key and its value, as stored on disk.
type stored struct {
	Key   string          `json:"key"`
	Value json.RawMessage `json:"value"`
}

// Nodes of the previous release must be able to read every stored value, unless it contains a part with the tag since.
func TestReleasesReadWhatIsStored(t *testing.T) {
	release := released.Previous()
	program := release.Decode(t)
	var all []stored
	var in bytes.Buffer
	for _, s := range shapes() {
		values := rapid.Custom(func(t *rapid.T) any { return random(t, s.example) })
		for seed := range perShape {
			all = append(all, stored{keyOf(s), Encode(values.Example(seed))})
		}
	}
	for _, value := range all {
		fmt.Fprintf(&in, `{"key":%q,"value":%s}`+"\n", value.Key, value.Value)
	}
	cmd := exec.Command(program)
	cmd.Stdin = &in
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	told := map[string]bool{}
	answers := json.NewDecoder(bytes.NewReader(out))
	for _, value := range all {
		var problem string
		if err := answers.Decode(&problem); err != nil {
			t.Fatal(err)
		}
		newer := NewerParts(value.Key, value.Value)
		switch {
		case told[problem]:
		case problem != "" && len(newer) == 0:
			t.Errorf("%s refuses a field without the tag since:\n%s\n%s", release.Commit, value.Value, problem)
			told[problem] = true
		case problem == "" && len(newer) > 0:
			t.Errorf("%s accepts a field with the tag since: %+v\n%s", release.Commit, newer, value.Value)
		}
	}
}

// The tests of the first release generated these values, see random_test.go there.
func TestValuesOfTheFirstReleaseAreRead(t *testing.T) {
	file, err := os.Open("testdata/stored_by_d12cb4c.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	count := 0
	for values := json.NewDecoder(file); values.More(); count++ {
		var value stored
		if err := values.Decode(&value); err != nil {
			t.Fatal(err)
		}
		if value.Key == "gateway/config/auth" {
			continue // the first release can read the section, but refused to store it
		}
		if _, err := DecodeStored(value.Key, value.Value); err != nil {
			t.Errorf("%s\n%v", value.Value, err)
		}
		if newer := NewerParts(value.Key, value.Value); len(newer) > 0 {
			t.Errorf("%s: %+v is reported as newer", value.Value, newer)
		}
	}
	if count != 300 {
		t.Errorf("%d values", count)
	}
}
