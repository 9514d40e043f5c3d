package plan

import (
	"crypto/sha256"
	"encoding/hex"
)

// OperatorHash identifies the values of the operators' keys that are served. A quarantined key counts with its last
// good version, if it has one. Unlike Hash, it doesn't cover static files and announced instances.
func (p *Plan) OperatorHash() string {
	sum := sha256.Sum256(p.operatorSum[:])
	return hex.EncodeToString(sum[:8])
}

// operatorSum returns the share of a key in OperatorHash. v may be nil.
func (v *Result) operatorSum(key string) digest {
	if v == nil || v.Good == nil {
		return digest{}
	}
	text := append(make([]byte, 0, 512), key...)
	return sha256.Sum256(append(append(text, ' '), v.Good.JSON...))
}
