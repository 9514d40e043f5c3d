package announcecmd

import (
	"time"

	"grapevine/announce"
	"grapevine/cli/internal/docker"
	"grapevine/gateway/spec"
)

// endpoints replaces the endpoints of the file by the endpoints of the flags, if there are any.
func (f *announceFlags) endpoints(config *announce.Config) {
	if f.IsSet("endpoint") {
		config.Endpoints = nil
	}
	for _, text := range f.StringSlice("endpoint") {
		e, err := docker.ParseEndpoint(text)
		if err != nil {
			f.problem("--endpoint %q: %v", text, err)
		}
		config.Endpoints = append(config.Endpoints, e)
	}
}

func announcedEndpoints(list []spec.Endpoint) (converted []announce.Endpoint) {
	for _, e := range list {
		converted = append(converted, announce.Endpoint{
			Method: string(e.Method), Path: string(e.Path), Timeout: time.Duration(e.Timeout),
			RequireAuth: e.RequireAuth, AllowAnonymous: e.AllowAnonymous, Claims: announcedClaims(e.Claims),
		})
	}
	return converted
}

func announcedClaims(list []spec.Claim) (converted []announce.Claim) {
	for _, claim := range list {
		converted = append(converted, announce.Claim(claim))
	}
	return converted
}
