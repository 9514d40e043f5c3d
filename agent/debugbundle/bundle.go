// Package debugbundle builds the archive that users attach to a bug report. It removes secrets from everything that it adds.
package debugbundle

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

// Bundle collects the files of an archive. It is not safe for concurrent use.
type Bundle struct {
	redactor *redactor
	files    map[string][]byte
}

// ProblemsFile lists the files that could not be collected. It is absent if there are none.
const ProblemsFile = "problems.txt"

// New returns a bundle with the redacted configuration, and with facts about the process.
func New(c Configuration) *Bundle {
	b := &Bundle{files: map[string][]byte{}}
	var stored, static any
	b.redactor, stored, static = c.redact()
	b.encode("config/store.json", stored)
	b.encode("config/files.json", static)
	b.encode("runtime.json", runtimeFacts())
	return b
}

// Add adds a document as JSON.
func (b *Bundle) Add(name string, document any) {
	data, err := json.Marshal(document)
	if err == nil {
		document, err = b.redactor.document(data, privateFields)
	}
	if err != nil {
		b.Missing(name, err)
		return
	}
	b.encode(name, document)
}

// AddMetrics adds metrics in the text format of Prometheus.
func (b *Bundle) AddMetrics(text string) {
	if hide := b.redactor.variables.Replace; hide(text) != text { // the search for labels is slow, and rarely needed
		text = quotedText.ReplaceAllStringFunc(text, hide)
	}
	b.files["metrics.txt"] = []byte(text)
}

// Missing records why a file could not be collected.
func (b *Bundle) Missing(name string, why error) {
	b.files[ProblemsFile] = fmt.Appendf(b.files[ProblemsFile], "%s: %s\n", name, b.redactor.text(why.Error()))
}

func (b *Bundle) encode(name string, document any) {
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(document); err != nil {
		b.Missing(name, err)
		return
	}
	b.files[name] = out.Bytes()
}

// directory contains all files of an archive.
const directory = "grapevine-debug/"

// Write writes the bundle as a tar archive, compressed with gzip.
func (b *Bundle) Write(w io.Writer) error {
	compressed := gzip.NewWriter(w)
	archive, now := tar.NewWriter(compressed), time.Now().Truncate(time.Second)
	for name, data := range xslices.ByKey(b.files) {
		if err := archive.WriteHeader(&tar.Header{Name: directory + name, Mode: 0o600, Size: int64(len(data)), ModTime: now}); err != nil {
			return err
		}
		if _, err := archive.Write(data); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), compressed.Close())
}

// maxBytes is the limit of an archive without compression.
const maxBytes = 2 << 30

// Read returns the files of an archive by name.
func Read(r io.Reader) (map[string][]byte, error) {
	compressed, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	archive, files := tar.NewReader(userinput.Reader(compressed, maxBytes)), map[string][]byte{}
	for {
		header, err := archive.Next()
		if err == io.EOF {
			return files, nil
		}
		if err == nil {
			files[strings.TrimPrefix(header.Name, directory)], err = io.ReadAll(archive)
		}
		if err != nil {
			return nil, err
		}
	}
}
