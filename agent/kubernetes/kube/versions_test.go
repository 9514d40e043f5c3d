package kube

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"

	"grapevine/internal/testing/testutil"
)

func TestVersions(t *testing.T) {
	for group, want := range map[string]string{
		"": "map[] <nil>",
		`{"versions":[{"version":"v1"},{"version":"v1beta1"}]}`: "map[a:[v1 v1beta1] b:[v1beta1]] <nil>",
		`{"versions":[{"version":"v2"}]}`:                       "404",
		`{"versions":[{"version":"../x"}]}`:                     "invalid version",
		`{"items":[]}`:                                          "lists 0 versions",
	} {
		synctest.Test(t, func(t *testing.T) {
			bodies := map[string]string{"/apis/g": group, "/apis/g/v1": `{"resources":[{"name":"a"}]}`, "/apis/g/v1beta1": `{"resources":[{"name":"a"},{"name":"b"}]}`}
			client := serveInBubble(t, func(w http.ResponseWriter, r *http.Request) {
				if bodies[r.URL.Path] == "" {
					w.WriteHeader(http.StatusNotFound)
				}
				io.WriteString(w, bodies[r.URL.Path])
			})
			testutil.Contains(t, fmt.Sprint(client.Versions(t.Context(), "g")), want)
		})
	}
}
