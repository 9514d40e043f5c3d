package tokenservice

import (
	"context"
	"slices"
	"time"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

// The timeout of callServices is short, because a revocation waits for the answers.
var callServices = peer.Post[string, []string]("/node/token/services").Within(500 * time.Millisecond)

// ServicesOf returns the sorted services that a token keeps announced. It leaves out the nodes that don't answer. a may be nil.
func (a *Announcers) ServicesOf(ctx context.Context, token string) []string {
	if a == nil {
		return nil
	}
	services := a.ownServices(token)
	if peers := a.node.Peers; peers != nil {
		others := xslices.Without(slices.Collect(peers.Members()), func(m peer.Member) bool { return m.Self || !m.Alive })
		answers := peer.Map(others, peer.AllNodes, func(m peer.Member) []string {
			theirs, _ := callServices.Ask(ctx, peers, m.ID, token)
			return theirs
		})
		services = append(services, slices.Concat(answers...)...)
	}
	return xslices.Distinct(services)
}

func (a *Announcers) ownServices(token string) (services []string) {
	for key := range a.uses.Range {
		if u := key.(*use); u.token.Name == token {
			services = append(services, u.service)
		}
	}
	return xslices.Distinct(services)
}
