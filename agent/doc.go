// Package agent is the control plane of one node. It builds the node, and starts and stops its parts in order.
//
//	config files ─► data directory ─► store ─► route table ─► listeners ─► proxy ─► API
//
// Each part is started after the parts that it depends on. Everything that can fail does so before the first request
// is served. A node serves from its own disk, without waiting for other nodes. shutdown.go stops the parts in
// reverse order and explains each step.
//
// New does no I/O, Open reads the disk and opens the listeners, and Run serves until its context is done.
// Several agents can run in one process; they share nothing.
//
// The folders are:
//
//	the API          api, operation, apitoken, ui
//	changes          review, restore, snapshot, secrets
//	the cluster      cluster, nodeauth
//	services         announcing, kubernetes
//	the host         listeners, drain, acme
//	observation      stats, events, tracing, debugbundle
//	other features   service, which has the features that span nodes, and wiring, which starts them
//	other gateways   migrate, which reads their settings
//	tests            agenttest
package agent
