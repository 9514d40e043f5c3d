// Package floating finds the host's floating addresses, and delays new connections to them while they move to another host.
// It needs no capability. Systems other than Linux have no floating addresses. docs/design/restart.md#draining-a-host has
// the reasons.
package floating
