// Package upstream has the live clusters: their connections, health, balancing, limits, retries and circuit breakers.
//
// A Registry builds a Cluster for each planned cluster of a table. A Cluster has a Destination for each address, and
// destinations with the same address and settings share a pool of connections. Counters, health and the circuit breaker
// outlast a table: a new Cluster takes them over from the one that it replaces. Many requests use a Cluster at once.
//
// # The path of a request
//
// Cluster.Forward (forward.go) takes a request and its route's Policy (policy.go) through these stages, until one
// responds. The numbers match the comments in forward.go.
//
//	1  maxLongLived               limits.go
//	   wait for a maintenance     maintenance.go, and release*.go for the pace after its end
//	2  maxConcurrent or queue     limits.go, queue.go
//	3  adaptive limit             adaptive.go
//	4  circuit breaker            breaker*.go, blame.go, shared_breakers.go
//	5  the route's hold           hold.go, tunnels.go
//	6  subset and time limits     subsets*.go, standby.go, deadline.go
//	7  attempts
//	   choose a destination       destinationSet.go, affinity.go, trial.go, first_check.go
//	   send the request           forward_attempt.go, failover.go, abandoned.go
//	   get a connection           pool*.go, binding.go, dial.go, sockets.go, protected_address.go, descriptor_shortage.go
//	   record the result          destination.go, auto.go, silence.go
//	   retry                      retry*.go
//	   respond with an error      failure.go
//
// waiting.go has what all stages that wait have in common. streams.go counts the responses that stay open.
//
// # Other files
//
//	building clusters             registry.go, cluster.go, cluster_tls.go, defaults.go
//	building them at first use    delayed.go (named clusters), lazy.go (a route's own backends)
//	following health              cluster_monitor.go, peer_health.go
//	removing instances            drain.go, in_flight.go, orphans*.go
//	status and metrics            status.go, *metrics.go, last_failure.go, refused_responses.go, rejected_certificates.go
//	explaining a request          explain*.go, predict.go
package upstream
