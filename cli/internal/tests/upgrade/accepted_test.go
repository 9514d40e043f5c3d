//go:build unix

package upgrade

// acceptedChanges starts empty with each release.
var acceptedChanges []change
