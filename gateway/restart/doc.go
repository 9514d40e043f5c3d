// Package restart replaces the process of a node without losing a request. The old process passes its sockets and its data
// directory to a successor, and then finishes its own exchanges. See docs/design/restart.md.
//
//	restarter.go    the checks, during which a failure changes nothing
//	handover.go     the sequence in the old process, and what it does if the successor fails
//	successor.go    the new process, as the old one sees it
//	predecessor.go  the old process, as the new one sees it
//	messages.go     what the two tell each other
package restart
