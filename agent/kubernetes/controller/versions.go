package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/internal/base/sleep"
)

const (
	// customGroup has the kinds that are installed as CRDs. Every API server has the others.
	customGroup = "gateway.networking.k8s.io"
	// lookAgain is the interval at which the served versions are requested.
	lookAgain = 3 * time.Second
)

// errVersionsChanged ends a session, so that the next one lists all kinds of a release of the CRDs together.
var errVersionsChanged = errors.New("the API server serves other versions of Gateway API")

// version describes how the API server serves a kind.
type version struct {
	name    string // such as gateway.networking.k8s.io/v1beta1
	absent  bool   // discovery doesn't list the kind; name is the newest version
	unknown bool   // only the metadata of its objects can be read
}

type versions map[*kuberoutes.Kind]version

// discover returns for each kind the newest served version that can be read, or else the one that the API server prefers.
func discover(ctx context.Context, client *kube.Client, kinds []*kuberoutes.Kind) (versions, error) {
	resources, err := client.Versions(ctx, customGroup)
	if err != nil {
		return nil, err
	}
	chosen := versions{}
	for _, kind := range kinds {
		served, readable := resources[kind.Resource], append([]string{path.Base(kind.APIVersion)}, kind.Older...)
		switch at := slices.IndexFunc(readable, func(v string) bool { return slices.Contains(served, v) }); {
		case path.Dir(kind.APIVersion) != customGroup:
			chosen[kind] = version{name: kind.APIVersion}
		case at >= 0:
			chosen[kind] = version{name: customGroup + "/" + readable[at]}
		case len(served) > 0:
			chosen[kind] = version{name: customGroup + "/" + served[0], unknown: true}
		default:
			chosen[kind] = version{name: kind.APIVersion, absent: true}
		}
	}
	return chosen, nil
}

// problem names a kind that is served, but can't be read. It is nil if there is none.
func (v versions) problem(kinds []*kuberoutes.Kind) error {
	for _, kind := range kinds {
		if v[kind].unknown {
			return fmt.Errorf("%s is served as %s, which can't be read, so routes that may depend on one fail; install CRDs of Gateway API with %s",
				kind.Name, v[kind].name, kind.APIVersion)
		}
	}
	return nil
}

// followVersions passes the served versions to begin, once. It returns errVersionsChanged when they change.
func (r *resources) followVersions(ctx context.Context, begin func(versions)) error {
	var first versions
	return r.retry(ctx, nil, func() error {
		for {
			now, err := discover(ctx, r.client, r.kinds)
			switch {
			case err != nil:
				return err
			case first == nil:
				first = now
				begin(first)
			case !maps.Equal(now, first):
				return errVersionsChanged
			}
			r.setFailure(nil, nil)
			if !sleep.For(ctx, lookAgain) {
				return context.Cause(ctx)
			}
		}
	})
}
