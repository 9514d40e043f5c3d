package gossip

import (
	"grapevine/kv"
	"grapevine/kv/codec"
)

// Messages have no optional parts. encoder and decoder extend the encoder and decoder of package codec by these values:
//
//	text          1 byte length, then the content
//	rev           4 bytes epoch, 8 bytes revision
//	head          rev, 16 bytes epoch id, 32 bytes hash, 64 bytes signature
type (
	encoder struct{ codec.Encoder }
	decoder struct{ codec.Decoder }
)

// text truncates s to max bytes, at most 255.
func (e *encoder) text(s string, max int) {
	s = s[:min(len(s), max)]
	e.U8(uint8(len(s)))
	e.Buf = append(e.Buf, s...)
}

func (e *encoder) rev(r kv.Rev) {
	e.U32(r.Epoch)
	e.U64(r.Rev)
}

func (e *encoder) head(h kv.Head) {
	e.rev(h.Rev)
	e.Raw(h.EpochID[:])
	e.Raw(h.Hash[:])
	e.Raw(h.Signature[:])
}

// text rejects a text longer than max bytes.
func (d *decoder) text(max int) string {
	n := int(d.U8())
	if n > max {
		d.Fail("has a text that is too long")
		return ""
	}
	return string(d.Take(n))
}

func (d *decoder) rev() kv.Rev { return kv.Rev{Epoch: d.U32(), Rev: d.U64()} }

func (d *decoder) head() kv.Head {
	return kv.Head{
		Rev:       d.rev(),
		EpochID:   [16]byte(d.Take(16)),
		Hash:      kv.Hash(d.Take(32)),
		Signature: [64]byte(d.Take(64)),
	}
}

// newEncoder returns an encoder that appends to buf.
func newEncoder(buf []byte) encoder { return encoder{codec.Encoder{Buf: buf}} }

func newDecoder(b []byte) decoder { return decoder{codec.Decoder{Rest: b}} }
