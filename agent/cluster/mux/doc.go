// Package mux serves several protocols on one port.
//
//	accept ─► gate ─► handshake: who, which protocol ─► Listener(protocol)
//	Dial(protocol, address) ─► connect ─► handshake ─► net.Conn
//
// A Handshaker, which package nodeauth provides, authenticates the peer and negotiates the protocol. Before
// that, the peer is unknown, so its time and resources are limited: the gate limits the number of such
// connections, and when it is full it closes one from the source that has the most. Packets (UDP) are passed
// through unchanged.
//
// On a connection between two nodes, a deadline is postponed while a large transfer makes progress.
//
// A Mux may be used concurrently. Close stops everything that it started, and closes every connection.
package mux
