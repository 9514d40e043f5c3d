package kv

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/kv/keypath"
)

// Limits of a transaction.
const (
	MaxValueBytes = 256 << 10
	MaxTxnBytes   = 4 << 20
	MaxTxnOps     = 10_000

	MaxIDBytes      = 128      // equals the API's limit for correlation ids
	MaxAuthorBytes  = 1 << 10  // limits Txn.By
	MaxMessageBytes = 16 << 10 // limits Txn.Message
)

// Txn is a conditional change: if every compare is true, the operations in Then are executed, otherwise the operations in
// Else, all or none. Operations are executed in order, and the last one on a key wins. A key counts as written
// once.
type Txn struct {
	// ID is the request's id, or empty. It is stored with the commit and defines no order. Store.Committed finds
	// executed requests by it.
	ID      string
	Compare []Compare
	Then    []Op
	Else    []Op

	By, Message string // the author, and the author's description of the change
	At          time.Time
}

// Op is one change, made by Put, Delete or DeleteRange.
type Op struct {
	Kind   OpKind
	Key    Key    // for a put or a delete
	Prefix string // for a range delete, with the meaning of Under
	Value  []byte // for a put
}

// OpKind is the kind of an Op.
type OpKind int

const (
	OpPut OpKind = iota
	OpDelete
	OpDeleteRange
)

// Put sets a key. It counts as a change even when the value is the same.
func Put(key Key, value []byte) Op { return Op{Kind: OpPut, Key: key, Value: value} }

// Delete removes a key. It changes nothing if the key is absent.
func Delete(key Key) Op { return Op{Kind: OpDelete, Key: key} }

// DeleteRange removes every key under prefix, see Under. An empty prefix is rejected.
func DeleteRange(prefix string) Op { return Op{Kind: OpDeleteRange, Prefix: prefix} }

// Result is the outcome of a transaction.
type Result struct {
	// Succeeded means that all compares were true and Then was executed. Otherwise Else was executed, which may
	// have changed keys too.
	Succeeded bool
	// Rev is the new revision, or the current one if nothing changed.
	Rev Rev
	// Deleted is the number of keys that were removed.
	Deleted int
	// Changed lists the keys that were written or deleted, in order.
	Changed []Key
}

// checkTexts returns a *LimitError if the id, the author or the message of a transaction is too long.
func checkTexts(id, by, message string) error {
	for _, text := range [...]LimitError{
		{What: "the id's size in bytes", Got: len(id), Max: MaxIDBytes},
		{What: "the author's size in bytes", Got: len(by), Max: MaxAuthorBytes},
		{What: "the message's size in bytes", Got: len(message), Max: MaxMessageBytes},
	} {
		if text.Got > text.Max {
			return &text
		}
	}
	return nil
}

func (t Txn) check() error {
	if err := checkTexts(t.ID, t.By, t.Message); err != nil {
		return err
	}
	if n := len(t.Compare) + len(t.Then) + len(t.Else); n > MaxTxnOps {
		return &LimitError{What: "the number of compares and operations", Got: n, Max: MaxTxnOps}
	}
	size := 0
	for _, compare := range t.Compare {
		if err := compare.check(); err != nil {
			return err
		}
		size += len(compare.Key) + len(compare.Value)
	}
	for _, op := range slices.Concat(t.Then, t.Else) {
		if err := op.check(); err != nil {
			return err
		}
		size += len(op.Key) + len(op.Prefix) + len(op.Value)
	}
	if size > MaxTxnBytes {
		return &LimitError{What: "the size in bytes", Got: size, Max: MaxTxnBytes}
	}
	return nil
}

func (o Op) check() error {
	switch o.Kind {
	case OpDeleteRange:
		return checkRange(o.Prefix)
	case OpPut, OpDelete:
		if err := checkValue(o.Key, o.Value); err != nil {
			return err
		}
		if _, err := ParseKey(string(o.Key)); err != nil {
			return err
		}
		return checkOperators(o.Key)
	}
	return fmt.Errorf("operation on key %q: unknown kind %d", o.Key, o.Kind)
}

func checkValue(key Key, value []byte) error {
	if len(value) > MaxValueBytes {
		return &LimitError{Key: key, What: "the value's size in bytes", Got: len(value), Max: MaxValueBytes}
	}
	return nil
}

// checkRange rejects an invalid prefix for a range delete.
func checkRange(prefix string) error {
	if prefix == "" {
		return &KeyError{Key: prefix, Problem: "an empty prefix would delete every key"}
	}
	if problem := keypath.Problem(strings.TrimSuffix(prefix, "/")); problem != "" {
		return &KeyError{Key: prefix, Problem: "as a prefix: " + problem}
	}
	return nil
}
