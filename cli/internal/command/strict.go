package command

import (
	"maps"

	"grapevine/gateway/spec"
)

// Write is Fetch for a write. With --strict, it makes a dry run first, and writes nothing if that has a notice.
func (s *Session) Write(r Request, answer any) error {
	if !s.Bool("strict") {
		return s.Fetch(r, answer)
	}
	trial := r
	trial.Query = maps.Clone(r.Query)
	trial.Query.Set("dryRun", "1")
	var tried struct{ Notices []spec.Fault }
	if err := s.Fetch(trial, &tried); err != nil {
		return err
	}
	if len(tried.Notices) > 0 {
		s.SayNotices(tried.Notices)
		return Invalid("the change has %s; if that is intended, omit --strict", Plural(len(tried.Notices), "notice"))
	}
	return s.Fetch(r, answer)
}
