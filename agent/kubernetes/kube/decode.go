package kube

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"grapevine/internal/base/userinput"
)

// errNotList keeps the response of some other server from counting as an empty list.
var errNotList = errors.New("the response is not a Kubernetes list; check the address of the API server")

type metadata struct{ ResourceVersion, Continue string }

// newDecoder returns a decoder of a stream in which each value has at most maxObject bytes.
func newDecoder(r io.Reader) *json.Decoder {
	w := &window{from: r}
	w.decoder = json.NewDecoder(w)
	return w.decoder
}

// window limits how far a decoder reads beyond the start of its current value.
type window struct {
	from    io.Reader
	decoder *json.Decoder
	read    int64
}

func (w *window) Read(p []byte) (int, error) {
	left := w.decoder.InputOffset() + maxObject - w.read
	if left <= 0 {
		return 0, fmt.Errorf("an object is %w", &userinput.TooLargeError{Limit: maxObject})
	}
	n, err := w.from.Read(p[:min(int64(len(p)), left)])
	w.read += int64(n)
	return n, err
}

// decodePage passes the items of a list to put. It decodes one at a time, so that the page is never in memory.
func decodePage[T any](d *json.Decoder, put func(*T) error) (meta metadata, err error) {
	if token, err := d.Token(); token != json.Delim('{') {
		if err == nil || err == io.EOF || isMalformed(err) {
			err = errNotList
		}
		return meta, err
	}
	hasItems := false
	for {
		key, err := d.Token()
		switch {
		case err != nil:
		case key == json.Delim('}') && (!hasItems || meta.ResourceVersion == ""):
			err = errNotList
		case key == json.Delim('}'):
			return meta, nil
		case key == "items":
			hasItems, err = true, decodeItems(d, put)
		case key == "metadata":
			err = d.Decode(&meta)
		default:
			err = d.Decode(new(json.RawMessage))
		}
		switch {
		case err == io.EOF:
			return meta, io.ErrUnexpectedEOF
		case isMalformed(err):
			return meta, errors.New(clean(err.Error())) // may quote a long number
		case err != nil:
			return meta, err
		}
	}
}

func decodeItems[T any](d *json.Decoder, put func(*T) error) error {
	if token, err := d.Token(); err != nil || token == nil {
		return err
	} else if token != json.Delim('[') {
		return errNotList
	}
	for d.More() {
		object := new(T)
		if err := d.Decode(object); err != nil {
			return err
		}
		if err := put(object); err != nil {
			return err
		}
	}
	_, err := d.Token()
	return err
}
