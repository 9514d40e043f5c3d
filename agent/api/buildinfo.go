package api

import (
	"net/http"
	"runtime"

	"grapevine/internal/base/revision"
	"grapevine/internal/operation"
)

// BuildInfo describes how the agent's binary was built.
type BuildInfo struct {
	Version  string `json:"version" doc:"the version of the agent"`
	Commit   string `json:"commit,omitempty" doc:"the commit that it was built from"`
	Modified bool   `json:"modified,omitempty" doc:"the source had uncommitted changes"`
	Go       string `json:"go" doc:"the version of Go that built it"`
	Platform string `json:"platform" doc:"operating system and processor, such as linux/amd64"`
	Level    int    `json:"level" doc:"its feature level, see docs/operations/upgrading.md"`
}

func (a *API) buildInfo(c *operation.Call) error {
	source := revision.Read()
	c.Answer(http.StatusOK, BuildInfo{
		Version: a.Node().Version, Commit: source.Commit, Modified: source.Modified,
		Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH, Level: a.Level,
	})
	return nil
}
