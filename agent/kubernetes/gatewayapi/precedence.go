package gatewayapi

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
)

// The gateway tries routes by order, then by the number of their conditions, and then by id. So order encodes the
// hostname, the path, the method and the number of headers, and the id encodes the age, the name and the rule. Neither
// depends on other routes.

const (
	maxLabels   = 127 // of a name in DNS
	maxSegments = 64  // of a template
	maxHeaders  = 16  // of a match

	exactRank = 0
	regexRank = 1

	ordersPerPath = 2 * (maxHeaders + 1)
	ordersPerHost = (regexRank+maxSegments+2)*ordersPerPath + 1
)

// hostRank is lower for more specific hostnames.
func hostRank(hostname string) int {
	if hostname != "" && hostname[0] != '*' {
		return 0
	}
	return 1 + maxLabels - strings.Count(hostname, ".")
}

func prefixRank(segments int) int { return regexRank + 1 + maxSegments - min(segments, maxSegments) }

// matchOrder returns the order of a match among the matches with the same hostname. It is positive.
func matchOrder(pathRank int, hasMethod bool, headers int) int {
	order := 1 + pathRank*ordersPerPath + maxHeaders - min(headers, maxHeaders)
	if !hasMethod {
		order += maxHeaders + 1
	}
	return order
}

func firstOrder(hostRank int) int { return hostRank * ordersPerHost }

// lastOrder follows all matches with a rank of hostnames.
func lastOrder(hostRank int) int { return firstOrder(hostRank + 1) }

// sharedOrder replaces firstOrder for routes with hosts on the default listeners. It is negative, because the routes of
// Ingresses and operators that have no host, and the order 0, would otherwise get their requests. Each rank leaves room
// before it for Ingresses.
func sharedOrder(rank int) int { return (2*(rank-hostRank("")) - 1) * ordersPerHost }

// routeID returns an id of at most 63 characters. variant distinguishes the routes of one rule.
func routeID(owner kuberoutes.Ref, created int64, rule int, variant string) string {
	const (
		epoch    = 1577836800 // 2020, before Gateway API; six digits last until 2088
		readable = 36
	)
	name := kuberoutes.Readable(owner.Namespace+"."+owner.Name, readable)
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s", owner, variant))
	// A name ends with "--", so that it comes before all longer names.
	return fmt.Sprintf("k8s.%06s.%s--%x%013s", strconv.FormatInt(max(created-epoch, 0), 36), name, rule,
		strconv.FormatUint(binary.BigEndian.Uint64(sum[:]), 36))
}
