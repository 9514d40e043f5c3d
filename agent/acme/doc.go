// Package acme obtains certificates from an ACME server such as Let's Encrypt (RFC 8555), for all nodes of a cluster.
//
// The leader obtains and renews the certificates, and stores them in the cluster's keys below cluster/acme/. So every
// node has the certificates and can answer the server's challenges, and a new leader continues where the previous one
// stopped. The hosts of tenants and announcements are checked before an order, and are charged to budgets.
// docs/design/security.md#acme has the reasons.
package acme
