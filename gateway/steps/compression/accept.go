package compression

import (
	"bytes"

	"grapevine/gateway/exchange"
)

// Content codings (RFC 9110 §8.4.1, RFC 8878).
const (
	gzipCoding = "gzip"
	zstdCoding = "zstd"
	identity   = "identity" // not compressed
)

// negotiate chooses x.Coding, unless it is already set. It chooses the coding with the highest weight. If several
// codings have this weight, it chooses the one that the policy prefers.
func (p *Policy) negotiate(x *exchange.Exchange) {
	if x.Coding != "" {
		return
	}
	w := weightsOf(x.Request.Fields)
	x.Coding = identity
	best := max(w.identity, 1) // weight 0 means that the client doesn't accept the coding
	for _, coding := range p.algorithms {
		if q := w.of(coding); q > best || q == best && x.Coding == identity {
			x.Coding, best = coding, q
		}
	}
}

// weights contains the weights from Accept-Encoding in thousandths. If the header doesn't list a coding, its weight is
// absent. others is the weight of "*".
type weights struct{ gzip, zstd, identity, others int }

const absent = -1

func weightsOf(fields exchange.Fields) weights {
	w := weights{absent, absent, absent, absent}
	for line := range fields.Values("Accept-Encoding") {
		for len(line) > 0 {
			var item []byte
			item, line, _ = bytes.Cut(line, comma)
			w.read(item)
		}
	}
	return w
}

var comma, semicolon = []byte(","), []byte(";")

func (w *weights) read(item []byte) {
	name, parameter, _ := bytes.Cut(item, semicolon)
	name = bytes.TrimSpace(name)
	switch {
	case exchange.EqualName(name, gzipCoding), exchange.EqualName(name, "x-gzip"): // RFC 9110 §8.4.1.3
		w.gzip = weight(parameter)
	case exchange.EqualName(name, zstdCoding):
		w.zstd = weight(parameter)
	case exchange.EqualName(name, identity):
		w.identity = weight(parameter)
	case string(name) == "*":
		w.others = weight(parameter)
	}
}

// of returns the weight of a coding. In Accept-Encoding, "*" only stands for gzip. It doesn't stand for zstd,
// because some clients that send "*" don't support this newer coding.
func (w *weights) of(coding string) int {
	switch {
	case coding == zstdCoding:
		return w.zstd
	case w.gzip == absent:
		return w.others
	}
	return w.gzip
}

// weight parses a weight such as "q=0.5" (RFC 9110 §12.4.2). The default is 1. An invalid weight counts as 0, so that
// the coding is not used. This is safe, because every client accepts a response that is not compressed.
func weight(parameter []byte) int {
	parameter = bytes.TrimSpace(parameter)
	if len(parameter) == 0 {
		return 1000
	}
	if len(parameter) < len("q=0") || parameter[0]|0x20 != 'q' || parameter[1] != '=' || parameter[2] < '0' || parameter[2] > '1' {
		return 0
	}
	q := int(parameter[2]-'0') * 1000
	fraction, found := bytes.CutPrefix(parameter[3:], []byte("."))
	if !found && len(fraction) > 0 || len(fraction) > 3 {
		return 0
	}
	for i, place := 0, 100; i < len(fraction); i, place = i+1, place/10 {
		if fraction[i] < '0' || fraction[i] > '9' {
			return 0
		}
		q += int(fraction[i]-'0') * place
	}
	return min(q, 1000)
}
