package compression

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"
)

// smallSize is the size of the largest body for appendSmallGzip. For such a body, the library spends most of its time on
// Huffman codes that save a few hundred bytes, and it has no option for the fixed codes.
const smallSize = 2 << 10

const (
	gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x04\xff" // deflate, no time, fastest algorithm, unknown system (RFC 1952)
	endOfBlock = 256
	minMatch   = 4
	maxMatch   = 257 // 258 would need a symbol of its own
	hashBits   = 11
)

// code is a string of bits, of which the lowest is sent first.
type code struct{ value, length uint32 }

func (c code) then(next code) code {
	return code{c.value | next.value<<c.length, c.length + next.length}
}

// huffman returns a Huffman code, which is sent with its highest bit first.
func huffman(value, length uint32) code { return code{bits.Reverse32(value) >> (32 - length), length} }

// fixedCodes are those of literals and lengths, by symbol (RFC 1951 §3.2.6).
var fixedCodes = func() (codes [288]code) {
	for symbol := range uint32(len(codes)) {
		switch {
		case symbol < 144:
			codes[symbol] = huffman(0b00110000+symbol, 8)
		case symbol < 256:
			codes[symbol] = huffman(0b110010000+symbol-144, 9)
		case symbol < 280:
			codes[symbol] = huffman(symbol-256, 7)
		default:
			codes[symbol] = huffman(0b11000000+symbol-280, 8)
		}
	}
	return codes
}()

// symbolOf splits a number into a symbol and extra bits. Each doubling of it has 1<<precision symbols (RFC 1951 §3.2.5).
func symbolOf(n uint32, precision int) (symbol uint32, extra code) {
	length := uint32(max(0, bits.Len32(n)-precision-1))
	return length<<precision + n>>length, code{n & (1<<length - 1), length}
}

func matchCode(length, distance int) code {
	lengthSymbol, lengthExtra := symbolOf(uint32(length-3), 2)
	distanceSymbol, distanceExtra := symbolOf(uint32(distance-1), 1)
	return fixedCodes[endOfBlock+1+lengthSymbol].then(lengthExtra).then(huffman(distanceSymbol, 5)).then(distanceExtra)
}

// appendSmallGzip appends a gzip member that has one block with fixed codes. data has at most smallSize bytes.
func appendSmallGzip(out, data []byte) []byte {
	out = append(out, gzipHeader...)
	var seen [1 << hashBits]uint16             // the last position of four bytes, by their hash
	pending, count := uint64(0b011), uint32(3) // the last block, with fixed codes
	for at := 0; at < len(data); {
		next, length := fixedCodes[data[at]], 1
		if at+minMatch <= len(data) {
			word := binary.LittleEndian.Uint32(data[at:])
			slot := &seen[word*0x9e3779b1>>(32-hashBits)]
			from := int(*slot)
			*slot = uint16(at)
			if binary.LittleEndian.Uint32(data[from:]) == word && from < at {
				length = commonPrefix(data[from:], data[at:min(len(data), at+maxMatch)])
				next = matchCode(length, at-from)
			}
		}
		at += length
		pending |= uint64(next.value) << (count % 64)
		count += next.length
		if count >= 32 {
			out = binary.LittleEndian.AppendUint32(out, uint32(pending))
			pending >>= 32
			count -= 32
		}
	}
	count += fixedCodes[endOfBlock].length // all its bits are 0
	end := len(out) + int(count+7)/8
	out = binary.LittleEndian.AppendUint64(out, pending)[:end]
	out = binary.LittleEndian.AppendUint32(out, crc32.ChecksumIEEE(data))
	return binary.LittleEndian.AppendUint32(out, uint32(len(data)))
}

// commonPrefix returns the length of a match that has at least minMatch bytes. It may miss the last seven of short.
func commonPrefix(long, short []byte) int {
	n := minMatch
	for ; n+8 <= len(short); n += 8 {
		if differs := binary.LittleEndian.Uint64(long[n:]) ^ binary.LittleEndian.Uint64(short[n:]); differs != 0 {
			return n + bits.TrailingZeros64(differs)/8
		}
	}
	return n
}
