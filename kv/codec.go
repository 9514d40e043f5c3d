package kv

import "grapevine/kv/codec"

// encoder and decoder extend the encoder and decoder of package codec by these values:
//
//	rev            4 bytes epoch, 8 bytes revision
//	hash           32 bytes
//	signature      64 bytes
//	epoch id       16 bytes
type (
	encoder struct{ codec.Encoder }
	decoder struct{ codec.Decoder }
)

func (e *encoder) rev(r Rev) {
	e.U32(r.Epoch)
	e.U64(r.Rev)
}

func (d *decoder) rev() Rev { return Rev{Epoch: d.U32(), Rev: d.U64()} }

func (d *decoder) signature() [64]byte { return [64]byte(d.Take(64)) }

func (d *decoder) hash() Hash { return Hash(d.Take(len(Hash{}))) }

// newEncoder returns an encoder that appends to buf.
func newEncoder(buf []byte) encoder { return encoder{codec.Encoder{Buf: buf}} }

func newDecoder(b []byte) decoder { return decoder{codec.Decoder{Rest: b}} }
