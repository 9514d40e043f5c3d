package importer

import "grapevine/cli/internal/importer/source"

// NoteRemovedHeaders adds a notice for each name in a list of request headers that the gateway removes from a client's
// requests. It never lets them pass, because clients could then forge them on all routes.
func (b *Builder) NoteRemovedHeaders(names *source.Node) {
	for _, name := range names.List() {
		b.noteRemoved(name, name.Text())
	}
}
