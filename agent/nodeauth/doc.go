// Package nodeauth authenticates the nodes of a cluster.
//
//	Bootstrap ──► cluster CA + voter key + node certificate     the first node
//	Join  ──► token ──gv-join/1──► node certificate          every other
//	Open  ──► the same again from the file                   each later start
//
// A cluster has its own CA. The CA's certificate contains the cluster's id and the public voter key, which
// verifies the voters' decisions. Each node has a permanent key, and a certificate that is valid for a year and
// contains its id and role. Voters have the CA's private key and the private voter key; edges never get them.
//
// All keys and certificates of a node are in one file that is only readable by its owner. The file is replaced
// as a whole, so its content is always consistent.
//
// An Identity does the handshakes for package mux. With TLS, both sides authenticate themselves, and their roles
// determine which protocols they may speak. Without TLS (loopback only), both sides are trusted, and the same
// rules apply.
//
// An Identity may be used concurrently. See docs/design/security.md#node-identity for the reasons.
package nodeauth
