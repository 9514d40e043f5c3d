package consensus

import (
	"context"
	"errors"
	"time"

	"grapevine/kv"
	"grapevine/kv/codec"
)

const (
	// wireVersion is the first byte of every call and response.
	wireVersion = 1
	// maxCallBytes is the maximum size of a call: a transaction with the maximum size and number of operations,
	// with the overhead of each.
	maxCallBytes = kv.MaxTxnBytes + kv.MaxTxnOps*64 + 64<<10
	// maxAnswerBytes is the maximum size of a response. It lists the changed keys: a range delete of a hundred
	// thousand keys of maximum length fits.
	maxAnswerBytes = 64 << 20
)

// encoder and decoder add a rev to the values of package codec: 4 bytes epoch, 8 bytes revision.
type (
	encoder struct{ codec.Encoder }
	decoder struct{ codec.Decoder }
)

func (e *encoder) rev(r kv.Rev) {
	e.U32(r.Epoch)
	e.U64(r.Rev)
}

func (d *decoder) rev() kv.Rev { return kv.Rev{Epoch: d.U32(), Rev: d.U64()} }

const unknownForm = "has a format that this program does not know"

// call is a request to the leader.
//
//	version  u8
//	term     u64, the term in which the caller expects the receiver to lead
//	timeout u64, milliseconds that the caller waits for the response; 0: unknown
//	txn      the transaction, except for a read
type call struct {
	term    uint64
	timeout time.Duration
	txn     kv.Txn
}

func (c call) encode(withTxn bool) []byte {
	var e encoder
	e.U8(wireVersion)
	e.U64(c.term)
	e.U64(uint64(c.timeout.Milliseconds()))
	if withTxn {
		e.txn(c.txn)
	}
	return e.Buf
}

func decodeCall(b []byte, withTxn bool) (call, error) {
	d := decoder{codec.Decoder{Rest: b}}
	d.version()
	c := call{term: d.U64()}
	c.timeout = time.Duration(min(d.U64(), uint64(maxCallTimeout/time.Millisecond))) * time.Millisecond
	if withTxn {
		c.txn = d.txn()
	}
	return codec.Result(c, "the call", d.End())
}

func (d *decoder) version() {
	if d.U8() != wireVersion {
		d.Fail(unknownForm)
	}
}

// txn encodes a transaction:
//
//	string id, by, message, time at
//	u32 number of compares, each: string key, u8 target, u8 operator, rev,
//	    u64 version, bytes value
//	u32 number of operations in Then, each: u8 kind, string key, string prefix,
//	    bytes value
//	u32 number of operations in Else, each as before
func (e *encoder) txn(t kv.Txn) {
	e.Str(t.ID)
	e.Str(t.By)
	e.Str(t.Message)
	e.Time(t.At)
	e.U32(uint32(len(t.Compare)))
	for _, c := range t.Compare {
		e.Str(string(c.Key))
		e.U8(byte(c.Target))
		e.U8(byte(c.Op))
		e.rev(c.Rev)
		e.U64(c.Version)
		e.Bytes(c.Value)
	}
	e.ops(t.Then)
	e.ops(t.Else)
}

func (e *encoder) ops(ops []kv.Op) {
	e.U32(uint32(len(ops)))
	for _, op := range ops {
		e.U8(byte(op.Kind))
		e.Str(string(op.Key))
		e.Str(op.Prefix)
		e.Bytes(op.Value)
	}
}

const (
	minCompareBytes = 4 + 1 + 1 + 12 + 8 + 4
	minOpBytes      = 1 + 4 + 4 + 4
)

func (d *decoder) txn() kv.Txn {
	t := kv.Txn{ID: d.Str(), By: d.Str(), Message: d.Str(), At: d.Time()}
	for range d.Count(minCompareBytes) {
		t.Compare = append(t.Compare, kv.Compare{
			Key: kv.Key(d.Str()), Target: kv.Target(d.U8()), Op: kv.CompareOp(d.U8()),
			Rev: d.rev(), Version: d.U64(), Value: d.Slice(),
		})
	}
	t.Then, t.Else = d.ops(), d.ops()
	return t
}

func (d *decoder) ops() []kv.Op {
	var ops []kv.Op
	for range d.Count(minOpBytes) {
		ops = append(ops, kv.Op{Kind: kv.OpKind(d.U8()), Key: kv.Key(d.Str()), Prefix: d.Str(), Value: d.Slice()})
	}
	return ops
}

// Kinds of responses: the first byte after the version.
const (
	answerResult = iota // flag succeeded, rev, u64 deleted, u32 number of keys, string each
	answerRev           // rev
	answerError         // the error, as encodeError writes it
)

func encodeResult(r kv.Result) []byte {
	e := encoder{codec.Encoder{Buf: []byte{wireVersion, answerResult}}}
	e.Flag(r.Succeeded)
	e.rev(r.Rev)
	e.U64(uint64(r.Deleted))
	e.U32(uint32(len(r.Changed)))
	for _, key := range r.Changed {
		e.Str(string(key))
	}
	return e.Buf
}

func encodeRev(r kv.Rev) []byte {
	e := encoder{codec.Encoder{Buf: []byte{wireVersion, answerRev}}}
	e.rev(r)
	return e.Buf
}

type answer struct {
	result kv.Result // of a propose or a dry run
	rev    kv.Rev    // of a read
	err    error
}

func decodeAnswer(b []byte, errs ErrorCodec) (answer, error) {
	d := decoder{codec.Decoder{Rest: b}}
	d.version()
	var a answer
	switch d.U8() {
	case answerResult:
		a.result = kv.Result{Succeeded: d.Flag(), Rev: d.rev(), Deleted: int(d.U64())}
		for range d.Count(4) {
			a.result.Changed = append(a.result.Changed, kv.Key(d.Str()))
		}
	case answerRev:
		a.rev = d.rev()
	case answerError:
		a.err = d.error(errs)
	default:
		d.Fail(unknownForm)
	}
	return codec.Result(a, "the answer", d.End())
}

// ErrorCodec encodes the errors of Check and Admit, so that callers on other nodes get the same error types. Its
// methods may be called concurrently.
type ErrorCodec interface {
	// EncodeError returns the error's kind, a name that DecodeError knows, and its details. ok is false for an
	// unknown error, of which only the text is sent.
	EncodeError(err error) (kind string, detail []byte, ok bool)
	// DecodeError reverses EncodeError. ok is false for an unknown kind or an invalid detail from the network.
	DecodeError(kind string, detail []byte) (err error, ok bool)
}

// Kinds of errors that this package encodes itself.
const (
	errorRefused   = iota // string text
	errorNotLeader        // string address, u64 term
	errorUnknown          // string id, string text
	errorKey              // string key, string problem
	errorLimit            // string key, string what, u64 got, u64 max
	errorDiskFull         // string text
	errorReadOnly         // string text
	errorCustom           // string kind, bytes detail, string text
	errorNotDone          // string text
)

func encodeError(err error, errs ErrorCodec) []byte {
	e := encoder{codec.Encoder{Buf: []byte{wireVersion, answerError}}}
	var notLeader *NotLeaderError
	var unknown *UnknownError
	var key *kv.KeyError
	var limit *kv.LimitError
	switch {
	case errors.As(err, &notLeader):
		e.U8(errorNotLeader)
		e.Str(notLeader.Leader.Address)
		e.U64(notLeader.Leader.Term)
	case errors.As(err, &unknown):
		e.U8(errorUnknown)
		e.Str(unknown.ID)
		e.Str(unknown.Err.Error())
	case e.custom(err, errs):
	case isNotDone(err), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled), errors.Is(err, ErrClosed):
		e.U8(errorNotDone)
		e.Str(err.Error())
	case errors.As(err, &key):
		e.U8(errorKey)
		e.Str(key.Key)
		e.Str(key.Problem)
	case errors.As(err, &limit):
		e.U8(errorLimit)
		e.Str(string(limit.Key))
		e.Str(limit.What)
		e.U64(uint64(limit.Got))
		e.U64(uint64(limit.Max))
	case errors.Is(err, kv.ErrDiskFull):
		e.U8(errorDiskFull)
		e.Str(err.Error())
	case errors.Is(err, kv.ErrReadOnly):
		e.U8(errorReadOnly)
		e.Str(err.Error())
	default:
		e.U8(errorRefused)
		e.Str(err.Error())
	}
	return e.Buf
}

func (e *encoder) custom(err error, errs ErrorCodec) bool {
	if errs == nil {
		return false
	}
	kind, detail, ok := errs.EncodeError(err)
	if !ok {
		return false
	}
	e.U8(errorCustom)
	e.Str(kind)
	e.Bytes(detail)
	e.Str(err.Error())
	return true
}

func (d *decoder) error(errs ErrorCodec) error {
	switch d.U8() {
	case errorRefused:
		return &RefusedError{Message: d.Str()}
	case errorNotLeader:
		return &NotLeaderError{Leader: Leader{Address: d.Str(), Term: d.U64()}}
	case errorUnknown:
		return &UnknownError{ID: d.Str(), Err: errors.New(d.Str())}
	case errorKey:
		return &kv.KeyError{Key: d.Str(), Problem: d.Str()}
	case errorLimit:
		return &kv.LimitError{Key: kv.Key(d.Str()), What: d.Str(), Got: int(d.U64()), Max: int(d.U64())}
	case errorDiskFull:
		return &remoteError{text: d.Str(), is: kv.ErrDiskFull}
	case errorReadOnly:
		return &remoteError{text: d.Str(), is: kv.ErrReadOnly}
	case errorNotDone:
		return &notDoneError{text: d.Str()}
	case errorCustom:
		return d.customError(errs)
	}
	d.Fail(unknownForm)
	return nil
}

func (d *decoder) customError(errs ErrorCodec) error {
	kind, detail, text := d.Str(), d.Slice(), d.Str()
	if errs != nil && d.Problem == "" {
		if err, ok := errs.DecodeError(kind, detail); ok {
			return err
		}
	}
	return &RefusedError{Message: text}
}

// remoteError is a sentinel error of package kv, with the text that the leader sent.
type remoteError struct {
	text string
	is   error
}

func (e *remoteError) Error() string { return e.text }
func (e *remoteError) Unwrap() error { return e.is }
