package kv

import (
	"bytes"
	"cmp"
	"fmt"
)

// Compare is a condition on one key. An absent key has the zero Rev, version 0 and no value: its value is not
// equal to any value, and neither less nor greater.
type Compare struct {
	Key    Key
	Target Target
	Op     CompareOp

	// Rev, Version or Value is the right-hand side, depending on Target. TargetAbsent has none.
	Rev     Rev
	Version uint64
	Value   []byte
}

// Target is the property that a Compare checks.
type Target int

const (
	TargetModRev Target = iota
	TargetVersion
	TargetValue
	// TargetAbsent is true with Equal if the key is absent, and with NotEqual if it exists.
	TargetAbsent
)

// CompareOp is the operator. The entry's property is the left-hand side.
type CompareOp int

const (
	Equal CompareOp = iota
	NotEqual
	Less
	Greater
)

func (c Compare) check() error {
	if _, err := ParseKey(string(c.Key)); err != nil {
		return err
	}
	if err := checkOperators(c.Key); err != nil {
		return err
	}
	if c.Target < TargetModRev || c.Target > TargetAbsent {
		return fmt.Errorf("compare on key %q: unknown target %d", c.Key, c.Target)
	}
	if c.Op < Equal || c.Op > Greater {
		return fmt.Errorf("compare on key %q: unknown operator %d", c.Key, c.Op)
	}
	if c.Target == TargetAbsent && c.Op != Equal && c.Op != NotEqual {
		return fmt.Errorf("compare on key %q: absent can be compared only with equal or not equal", c.Key)
	}
	return nil
}

// holds reports whether every compare is true in the view.
func (v View) holds(compares []Compare) bool {
	for _, compare := range compares {
		if !compare.holds(v.find(compare.Key)) {
			return false
		}
	}
	return true
}

// holds evaluates the compare for an entry, which is nil if the key is absent.
func (c Compare) holds(entry *Entry) bool {
	if c.Target == TargetAbsent {
		return (entry == nil) == (c.Op == Equal)
	}
	if entry == nil && c.Target == TargetValue {
		return c.Op == NotEqual
	}
	order := c.order(entry)
	switch c.Op {
	case Equal:
		return order == 0
	case NotEqual:
		return order != 0
	case Less:
		return order < 0
	default:
		return order > 0
	}
}

// order compares the entry's targeted property with the right-hand side, and returns -1, 0 or +1. A nil entry counts as the zero
// Entry.
func (c Compare) order(entry *Entry) int {
	entry = cmp.Or(entry, &Entry{})
	switch c.Target {
	case TargetModRev:
		return entry.ModRev.Compare(c.Rev)
	case TargetVersion:
		return cmp.Compare(entry.Version, c.Version)
	default:
		return bytes.Compare(entry.Value, c.Value)
	}
}

// IfAbsent returns the Compare that holds if key does not exist.
func IfAbsent(key Key) Compare { return Compare{Key: key, Target: TargetAbsent, Op: Equal} }

// IfModRev returns the Compare that holds if key was last changed in rev.
func IfModRev(key Key, rev Rev) Compare {
	return Compare{Key: key, Target: TargetModRev, Op: Equal, Rev: rev}
}
