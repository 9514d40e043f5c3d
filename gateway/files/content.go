package files

import (
	"cmp"
	"io/fs"
	"net/http"
	"strconv"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
)

// content is the file that is sent as the response.
type content struct {
	file         *file
	name         string
	cacheControl []byte
	encoding     string // coding of the compressed copy, or "" for the original file
	mediaType    string // "": by the name
}

// copies lists the compressed copies that can exist next to a file. The format with the smallest copies comes first.
var copies = []struct{ encoding, extension string }{{"br", ".br"}, {"zstd", ".zst"}, {"gzip", ".gz"}}

// compress replaces the file by its compressed copy, if a copy exists and the client accepts its encoding. It returns
// the extension of that copy, or "".
func (c *content) compress(x *exchange.Exchange, open func(extension string) (*file, error)) (extension string) {
	if !typeOf(c.name).compress {
		return ""
	}
	original := c.file.info
	best := 0.0
	for _, compressed := range copies {
		q := x.Request.Fields.Preference("Accept-Encoding", compressed.encoding)
		if q <= best {
			continue
		}
		opened, err := open(compressed.extension)
		if err != nil {
			continue
		}
		if isOutdated(opened.info, original) {
			opened.Close()
			continue
		}
		best = q
		c.file.Close()
		c.file, c.encoding = opened, compressed.encoding
		extension = compressed.extension
	}
	return extension
}

// isOutdated reports whether a file was changed after its copy was compressed. It ignores small differences, because
// copying both files to this machine can change their times by some seconds, in any order.
func isOutdated(compressed, original fs.FileInfo) bool {
	return original.ModTime().Sub(compressed.ModTime()) > time.Minute
}

// version identifies the content of a file.
type version struct {
	etag     []byte
	modified time.Time // in whole seconds; zero if unknown
}

// oldest is the earliest plausible modification time of a file for the web. Programs that build reproducible images
// and packages often set an earlier time, which is the same for all versions of a file. So such a time doesn't
// identify a version.
var oldest = time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC)

func (c *content) version(x *exchange.Exchange) version {
	modified := c.file.info.ModTime()
	v := version{modified: time.Unix(modified.Unix(), 0)}
	if modified.Before(oldest) || v.modified.After(x.Started) { // Last-Modified must not be in the future (RFC 9110 §8.8.2.1)
		v.modified = time.Time{}
	}
	tag := append(x.Scratch(), '"')
	if digest := c.file.digest(x.Started); digest != "" {
		tag = append(tag, digest...)
	} else {
		s := c.file.state()
		if modified.Nanosecond() == 0 || modified.Before(oldest) { // a build may have given all versions this time
			s.modified = s.written
		}
		tag = strconv.AppendInt(tag, s.modified, 36)
		tag = strconv.AppendInt(append(tag, '-'), s.size, 36)
	}
	if c.encoding != "" {
		tag = append(append(tag, '-'), c.encoding...)
	}
	v.etag = x.Keep(append(tag, '"'))
	return v
}

func (f *file) appendDate(b []byte) []byte {
	if f.date != nil {
		return append(b, f.date...)
	}
	return f.info.ModTime().UTC().AppendFormat(b, http.TimeFormat)
}

func (c *content) addEncoding(r *exchange.Response) {
	if c.encoding != "" {
		r.Fields.Add("Content-Encoding", []byte(c.encoding))
	}
}

// respond responds with the file, unless the conditions and ranges of the request require another response, such as
// 304.
func (f *Files) respond(x *exchange.Exchange, c content) {
	if x.DryRun != nil { // the text would otherwise be allocated for each request
		x.DryRun.Note("file " + c.name)
	}
	v := c.version(x)
	conditions := x.Request.Fields
	if x.Request.Method != http.MethodGet && x.Request.Method != http.MethodHead { // they were for the backend, see Named
		conditions = nil
	}
	status := v.check(conditions)
	if status == http.StatusPreconditionFailed {
		c.file.Close()
		x.Fail(exchange.Problem{Status: status, Code: errcode.PreconditionFailed.Name, Detail: "The file has changed."})
		return
	}
	kind := typeOf(c.name)
	kind.text = cmp.Or(c.mediaType, kind.text)
	sendsCopy := c.file.File == nil && status == http.StatusOK && x.Request.Method == http.MethodGet
	if sendsCopy {
		x.Respond(status, kind.text, c.file.data)
	} else {
		x.DropResponse()
	}
	r := &x.Response
	r.Status = status
	r.Fields.Add("ETag", v.etag)
	r.Fields.Add("Cache-Control", c.cacheControl)
	f.headers.Apply(&r.Fields)
	if kind.compress && f.precompressed && !f.single {
		r.Fields.AddVary("Accept-Encoding")
	}
	size := c.file.info.Size()
	if status == http.StatusNotModified {
		c.file.Close()
		r.ContentLength = size
		if !x.Request.Fields.Has("If-None-Match") { // package compression uses these fields to find the ETag of the client's body
			r.Fields.Add("Content-Type", []byte(kind.text))
			c.addEncoding(r)
		}
		return
	}
	if !v.modified.IsZero() {
		r.Fields.Add("Last-Modified", x.Keep(c.file.appendDate(x.Scratch())))
	}
	r.Fields.Add("Accept-Ranges", []byte("bytes"))
	c.addEncoding(r)
	if sendsCopy {
		return
	}
	if x.Request.Method == http.MethodHead {
		c.file.Close()
		r.Fields.Add("Content-Type", []byte(kind.text))
		r.ContentLength = size
		return
	}
	parts, all := requestedRanges(conditions, v, size)
	c.send(x, f.gate, parts, all, kind.text)
	if x.DryRun != nil && r.Body != nil { // nothing finishes a dry run
		c.file.Close()
		r.Body = nil
	}
}
