//go:build !race

package gatewaytest

const RaceEnabled = false
