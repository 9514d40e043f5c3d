package analysis

import (
	"context"
	"fmt"
	"time"

	"grapevine/gateway/files"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/dirgate"
)

// missingFilesTimeout keeps a slow file system from delaying a node's statistics.
const missingFilesTimeout = time.Second

// MissingFiles returns why the static files of routes can't be opened on this node, by route id. It omits the routes of HangingFiles,
// and those that it has not reached within a second.
func MissingFiles(ctx context.Context, c Change) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, missingFilesTimeout)
	defer cancel()
	missing := map[string]string{}
	s := newLinter(&c)
	for _, v := range c.After.Results.Under(plan.RoutePrefix) {
		r := v.Route
		if r == nil || r.Invalid || r.Spec.Static == nil {
			continue
		}
		s.key = r.Key
		static := files.New(r.Spec, s.locate)
		done := make(chan *spec.Fault, 1)
		go func() { done <- static.Lint() }() // Lint has its own, longer timeout
		select {
		case <-ctx.Done():
			return missing
		case f := <-done:
			if f != nil && f.Problem != dirgate.ErrHangs.Error() {
				missing[r.ID] = fmt.Sprintf("static.%s %q: %s", f.Field, f.Value, f.Problem)
			}
		}
	}
	return missing
}
