// Command decode is built inside the source tree of an earlier release. It reads a stream of {"key", "value"} objects. For
// each, it writes a JSON string: the error with which that release rejects the value, or an empty string if it reads it.
package main

import (
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"

	"grapevine/gateway/spec"
)

func main() {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var stored struct {
			Key   string          `json:"key"`
			Value json.RawMessage `json:"value"`
		}
		switch err := in.Decode(&stored); {
		case errors.Is(err, io.EOF):
			return
		case err != nil:
			log.Fatal(err)
		}
		problem := ""
		if _, err := spec.Decode(stored.Key, stored.Value, spec.FormJSON); err != nil {
			problem = err.Error()
		}
		if err := out.Encode(problem); err != nil {
			log.Fatal(err)
		}
	}
}
