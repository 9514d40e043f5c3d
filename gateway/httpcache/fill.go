package httpcache

import (
	"bytes"
	"errors"
	"io"
	"time"

	"grapevine/gateway/overload/pressure"
)

const (
	firstBuffer = 16 << 10 // for a body of unknown length
	// maxUnattended is how long a body may take if no client reads it.
	maxUnattended = time.Minute
)

var errUnattended = errors.New("no client reads the response")

// reserve reserves the memory for the body, or for more of it if its length is unknown.
func (f *fetch) reserve() bool {
	more := f.length
	if more < 0 {
		more = min(max(f.reserved, firstBuffer), f.policy.maxBody+1-f.reserved)
	}
	if !pressure.Of(f.x).MayBuffer(more) || !f.policy.cache.reserve(more, f.reserved+more) {
		return false
	}
	f.reserved += more
	return true
}

// fill reads the body, and stores the entry.
func (f *fetch) fill() (err error) {
	var data []byte
	for err == nil {
		needsMore := int64(len(data)) == f.reserved && f.length < 0
		if needsMore && (f.reserved > f.policy.maxBody || !f.reserve()) {
			f.end(data, nil)
			return f.relay(data)
		}
		if int64(cap(data)) < f.reserved {
			data = append(make([]byte, 0, f.reserved), data...)
		}
		data, err = f.read(data)
		if err != nil {
			break
		}
		readers := f.body.publish(data, nil)
		if readers == 0 && time.Since(f.entry.received) > maxUnattended {
			err = errUnattended
		}
	}
	f.end(data, err)
	if f.whole { // before the clients get the end, so that their next request is a hit
		data = f.entry.body
	}
	f.body.publish(data, err)
	return withoutEOF(err)
}

// relay passes on the rest of a body that has turned out to be too large. data is a full buffer.
func (f *fetch) relay(data []byte) (err error) {
	for err == nil {
		if len(data) == cap(data) {
			data, err = f.body.slide(f.x.Context())
		}
		if err == nil {
			data, err = f.read(data)
		}
		readers := f.body.publish(data, err)
		if readers == 0 && err == nil {
			err = errUnattended
		}
	}
	return withoutEOF(err)
}

func withoutEOF(err error) error {
	if err == io.EOF {
		return nil
	}
	return err
}

// read appends the next part of the body. It returns the last part of a known length together with io.EOF.
func (f *fetch) read(data []byte) (_ []byte, err error) {
	body := f.x.Response.Body
	if body == nil {
		return data, io.EOF
	}
	if len(data) < cap(data) {
		var n int
		n, err = body.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
	}
	if int64(len(data)) == f.length && err == nil {
		if _, err = io.ReadFull(body, make([]byte, 1)); err == nil {
			err = errors.New("the body is longer than its Content-Length")
		}
	} else if int64(len(data)) < f.length && err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		f.x.BodyErr = err
	} else if trailers := f.x.Response.Trailers; err == io.EOF && len(trailers) > 0 {
		f.body.trailers = cloneFields(trailers)
	}
	return data, err
}

// end stores the entry if err is io.EOF. A nil error means that the body doesn't fit.
func (f *fetch) end(data []byte, err error) {
	defer close(f.ended)
	c := f.policy.cache
	large := int64(len(data)) > f.policy.maxBody
	f.whole = err == io.EOF && f.body.trailers == nil
	f.broken = err != nil && err != io.EOF
	if f.whole && f.length < 0 {
		data = bytes.Clone(data) // without the unused capacity
	}
	users := c.newUsers(data)
	if f.whole {
		f.entry.body, f.entry.users = data, users
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	active := f.retire()
	switch {
	case !active:
	case large:
		f.note(tooLarge, tooLargeLifetime)
	case f.whole:
		c.put(f.entry)
	default:
		f.note("its body was cut off, had trailers, or arrived while too many others did", 0)
	}
	f.releaseStale(!f.broken)
	f.body.seal(users)
	c.filling.Add(-f.reserved)
}
