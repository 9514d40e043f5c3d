package effects

import (
	"fmt"

	"grapevine/gateway/errorpages"
	"grapevine/gateway/files"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// lintFiles finds the directories and files of a route that can't be opened.
func (s *linter) lintFiles(r *plan.Route) (found []spec.Fault) {
	locate := s.locate(r.Key)
	found = s.lintPages(r.Key, r.Spec.ErrorPages)
	check := func(f *files.Files, above, consequence string) {
		if f == nil {
			return
		}
		if fault := f.Lint(); fault != nil {
			found = append(found, onThisNode(r.Key, above, *fault, consequence))
		}
	}
	check(files.New(r.Spec, locate), "static.", "requests get 404")
	check(files.NewFirst(r.Spec, locate), "staticFirst.", "all requests are forwarded")
	for _, fault := range files.NewNamed(r.Spec.SendFile, locate).Lint() {
		found = append(found, onThisNode(r.Key, "sendFile.", fault, "downloads get 404"))
	}
	return found
}

// onThisNode completes a fault about a file: it sets the key, and adds the consequence to the problem. above is the
// prefix for the name of the field, such as "errorPages.". The problem mentions this node, because the file may exist
// on other nodes.
func onThisNode(key, above string, fault spec.Fault, consequence string) spec.Fault {
	fault.Key, fault.Field = key, above+fault.Field
	fault.Problem += " (" + consequence + " on this node)"
	return fault
}

// lintPages finds error pages that can't be read.
func (s *linter) lintPages(key string, pages *spec.ErrorPages) (found []spec.Fault) {
	above := "errorPages."
	if key == plan.ErrorPagesKey {
		above = ""
	}
	for _, fault := range errorpages.New(pages, s.locate(key), nil).Lint() {
		found = append(found, onThisNode(key, above, fault, "browsers get the problem document instead"))
	}
	return found
}

func (s *linter) locate(key string) func(path string) files.Location {
	return func(path string) files.Location {
		return files.Location{Root: plan.FileRoot(s.layerOf(key), path, s.FileRoots), Path: path}
	}
}

// closedDownloads finds a cluster of a route that may not name the files of its sendFile.
func (s *linter) closedDownloads(r *plan.Route) trap {
	const problem = "downloads from %s cluster %s get 404; if it may read all these files, add %s"
	if r.Spec.SendFile == nil {
		return trap{}
	}
	for _, c := range r.Forwards() {
		switch {
		case !c.MayNameFiles(r.Spec.SendFile, false):
			return trap{field: "sendFile.allowFrom", problem: fmt.Sprintf(problem, "an instance that is announced for", c.ID, spec.FromAnnounced)}
		case !c.MayNameFiles(r.Spec.SendFile, true) && s.ownClustersOn(c) != nil:
			return trap{field: "sendFile.allowFrom", problem: fmt.Sprintf(problem, "a tenant's own copy of", c.ID, spec.FromTenants)}
		}
	}
	return trap{}
}
