package kube

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
)

const maxVersions = 16 // of a group

var versionName = regexp.MustCompile(`^[a-z][-a-z0-9]{0,62}$`)

// Versions returns the versions, such as v1beta1, in which the API server serves each resource of a group. They are in the
// order of its preference. The result is empty if it doesn't have the group.
func (c *Client) Versions(ctx context.Context, group string) (map[string][]string, error) {
	var listed struct{ Versions []struct{ Version string } }
	if err := c.Do(ctx, http.MethodGet, "/apis/"+group, nil, &listed); StatusCode(err) == http.StatusNotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if n := len(listed.Versions); n == 0 || n > maxVersions {
		return nil, fmt.Errorf("%s lists %d versions of %s; expected 1 to %d", c.cluster.Server, n, group, maxVersions)
	}
	served := map[string][]string{}
	for _, v := range listed.Versions {
		if !versionName.MatchString(v.Version) {
			return nil, fmt.Errorf("%s lists the invalid version %.70q of %s", c.cluster.Server, v.Version, group)
		}
		var list struct{ Resources []struct{ Name string } }
		if err := c.Do(ctx, http.MethodGet, "/apis/"+group+"/"+v.Version, nil, &list); err != nil {
			return nil, err
		}
		for _, resource := range list.Resources {
			served[resource.Name] = append(served[resource.Name], v.Version)
		}
	}
	return served, nil
}
