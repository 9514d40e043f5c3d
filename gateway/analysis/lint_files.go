package analysis

import (
	"fmt"
	"slices"

	"grapevine/gateway/files"
	"grapevine/gateway/files/errorpages"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/dirgate"
)

// lintFiles finds the directories and files of a route that can't be opened.
func (s *linter) lintFiles(r *plan.Route) {
	s.lintPages(r.Spec.ErrorPages)
	check := func(f *files.Files, above, consequence string) {
		if f == nil {
			return
		}
		if fault := f.Lint(); fault != nil {
			s.onThisNode(above, *fault, consequence)
		}
	}
	check(files.New(r.Spec, s.locate), "static.", "requests get 404")
	check(files.NewFirst(r.Spec, s.locate), "staticFirst.", "all requests are forwarded")
	for _, fault := range files.NewNamed(r.Spec.SendFile, s.locate).Lint() {
		s.onThisNode("sendFile.", fault, "downloads get 404")
	}
}

// onThisNode reports a fault about a file, and adds the consequence to the problem. above is the
// prefix for the name of the field, such as "errorPages.". The problem mentions this node, because the file may exist
// on other nodes.
func (s *linter) onThisNode(above string, f spec.Fault, consequence string) {
	if f.Problem == dirgate.ErrHangs.Error() {
		consequence = "the files are unavailable"
	}
	s.report(above+f.Field, f.Value, f.Problem+" ("+consequence+" on this node)")
}

// lintPages finds error pages that can't be read.
func (s *linter) lintPages(pages *spec.ErrorPages) {
	above := "errorPages."
	if s.key == plan.ErrorPagesKey {
		above = ""
	}
	for _, fault := range errorpages.New(pages, s.locate, nil).Lint() {
		s.onThisNode(above, fault, "browsers get the problem document instead")
	}
}

func (s *linter) locate(path string) files.Location {
	return files.Location{Root: plan.FileRoot(s.layer(), path, s.FileRoots), Path: path, Own: s.OwnFiles}
}

// closedDownloads finds a cluster of a route that may not name the files of its sendFile.
func (s *linter) closedDownloads(r *plan.Route) {
	const problem = "downloads from %s cluster %s get 404; if it may read all these files, add %s"
	if r.Spec.SendFile == nil {
		return
	}
	for _, c := range s.plan.ClustersOf(r) {
		replaces := func(d plan.Delivery) bool { return d.Replaces == c }
		switch {
		case !c.MayNameFiles(r.Spec.SendFile, false):
			s.report("sendFile.allowFrom", "", fmt.Sprintf(problem, "an instance that is announced for", c.ID, spec.FromAnnounced))
			return
		case !c.MayNameFiles(r.Spec.SendFile, true) && slices.ContainsFunc(s.tenantsDeliveries(r), replaces):
			s.report("sendFile.allowFrom", "", fmt.Sprintf(problem, "a tenant's own copy of", c.ID, spec.FromTenants))
			return
		}
	}
}
