package consensus

import (
	"fmt"

	"grapevine/internal/base/panics"
	"grapevine/kv"
)

// try resolves a proposal against view and validates it. It stores the outcome in p. If there is something to
// merge, changed is true and next is the resulting view. amend may be nil.
func (c Check) try(p *proposal, view kv.View, amend Amend) (next kv.View, changed bool) {
	p.commit, p.result, p.err = view.Resolve(p.txn)
	if p.err != nil || p.commit.Rev.IsZero() {
		return view, false
	}
	if next, p.err = view.Apply(p.commit); p.err == nil {
		next, p.err = c.validate(p, view, next, amend)
	}
	if p.err != nil {
		p.commit, p.result = kv.Commit{}, kv.Result{}
	}
	if p.commit.Rev.IsZero() {
		return view, false
	}
	return next, true
}

// validate calls the check and amend, and returns the view after the write. If one of them panics, the write is
// refused, and the process continues.
func (c Check) validate(p *proposal, current, candidate kv.View, amend Amend) (_ kv.View, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			panics.Recovered(reason)
			err = fmt.Errorf("checking this write panicked: %v", reason)
		}
	}()
	if c != nil {
		err = c(current, candidate)
	}
	if err != nil || amend == nil {
		return candidate, err
	}
	ops := p.txn.Then
	if p.commit.Else {
		ops = p.txn.Else
	}
	instead, err := amend(p.commit, ops, current, candidate)
	if err != nil || instead == nil {
		return candidate, err
	}
	p.commit.Message = instead.Message
	if p.commit, p.result = current.Revise(p.commit, instead.Ops); p.commit.Rev.IsZero() {
		return current, nil
	}
	return current.Apply(p.commit)
}
