package gateway

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"grapevine/gateway/spec"
)

// Only this node knows the variables of its files. So it hides their values in all that it reports to other nodes.

type variableState struct {
	// hiders has a replacer for the current files, and then the replacers for earlier files, whose failures may still be reported.
	hiders     atomic.Pointer[[]*strings.Replacer]
	hiddenFile *spec.File // the last one with variables
}

// maxHiders limits variableState.hiders.
const maxHiders = 8

func (g *Gateway) variablesFeature() feature {
	g.hiders.Store(new([]*strings.Replacer))
	return feature{install: func(t *Table) {
		file, earlier := t.plan.Static, *g.hiders.Load()
		if file == g.hiddenFile || len(file.Variables()) == 0 {
			return
		}
		if g.hiddenFile != nil && maps.Equal(file.Variables(), g.hiddenFile.Variables()) {
			earlier = earlier[1:]
		}
		g.hiddenFile = file
		g.hiders.Store(new(slices.Concat([]*strings.Replacer{file.HideVariables()}, earlier[:min(len(earlier), maxHiders-1)])))
	}}
}

// HideVariables returns a text with ${NAME} in place of the values of the variables in this gateway's files.
func (g *Gateway) HideVariables(text string) string {
	for _, hider := range *g.hiders.Load() {
		text = hider.Replace(text)
	}
	return text
}
