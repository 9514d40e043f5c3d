package drain

import (
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/internal/base/xslices"
)

// The codes of the losses for which a drain is refused. An operator accepts a loss by its name, which is the code or, if the loss
// has an object, CODE:OBJECT.
const (
	lastReadyNode    = "last_ready_node"
	quorumLost       = "quorum_lost"
	canaryAborted    = "canary_aborted"
	lastController   = "last_controller"
	longRequests     = "long_requests"
	lastInstance     = "last_instance"     // of a service
	localMaintenance = "local_maintenance" // of another node
	backendOnHost    = "backend_on_host"   // of a cluster
)

var (
	plainCodes  = []string{lastReadyNode, quorumLost, canaryAborted, lastController, longRequests}
	objectCodes = []string{lastInstance, localMaintenance, backendOnHost}
)

// loss is something that the cluster would lose without this host.
type loss struct{ name, text string }

func nameOf(code, object string) string { return code + ":" + object }

// checkNames returns an error for a name that no loss can have.
func checkNames(names []string) error {
	for _, name := range names {
		code, object, _ := strings.Cut(name, ":")
		if !slices.Contains(plainCodes, name) && (object == "" || !slices.Contains(objectCodes, code)) {
			return operation.CodeBadRequest.Errorf("accept %q: must be one of %s, or %s:NAME, as a refused drain prints it",
				name, strings.Join(plainCodes, ", "), strings.Join(objectCodes, ":NAME, "))
		}
	}
	return nil
}

// accepts reports whether the operator has accepted the loss with a name.
func (d *decision) accepts(name string) bool { return d.Forced || slices.Contains(d.Accepted, name) }

// unaccepted returns the losses that the operator has not accepted.
func (d *decision) unaccepted(losses []loss) []loss {
	return xslices.Without(losses, func(l loss) bool { return d.accepts(l.name) })
}

func textsOf(losses []loss) []string {
	return xslices.Map(losses, func(l loss) string { return l.text })
}

// refusalOf describes some losses and further notes, and says how to accept the losses.
func refusalOf(losses []loss, notes []string) string {
	names := xslices.Map(losses, func(l loss) string { return l.name })
	slices.Sort(names)
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, backendOnHost) }) {
		notes = append(notes, withdrawBackend)
	}
	return strings.Join(append(textsOf(losses), notes...), "; ") + "; if that is intended, add --accept " + strings.Join(slices.Compact(names), " --accept ")
}
