// Package balance selects the next destination of a cluster: by round robin, at random, by load, or by a hash of
// the request.
//
// A new Balancer is created when the destinations change. The loads and the count of picks must survive that, so
// they belong to the caller.
//
// All types are safe for concurrent use, and picks take no locks and don't allocate.
package balance
