package operation

import (
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

// WriteResult is the outcome of a write, with its receipt.
type WriteResult struct {
	Result  kv.Result
	DryRun  bool
	Waited  bool
	Reached bool // the requested share of nodes serves it
	Applied Applied
	// Notices are the restrictions that the write has ended, the live table's faults in the written keys, and the
	// findings of lint.
	Notices []spec.Fault
}

// Status returns 202 if the requested receipt was not complete in time: the change is written, but not served
// everywhere yet.
func (w WriteResult) Status() int {
	if w.Waited && !w.Reached {
		return http.StatusAccepted
	}
	return http.StatusOK
}

// Applied is the receipt of a write: how many of the live nodes serve it, if the request waited for them.
type Applied struct {
	Nodes   int      `json:"nodes" doc:"nodes that are known to serve the revision; 0 with wait=none; with wait=local at a node without a gateway, 1 once the node has the revision"`
	Of      int      `json:"of" doc:"live nodes that run a gateway, including the unreachable ones if this node is cut off from most of the cluster; at least 1"`
	Ms      int64    `json:"ms" doc:"milliseconds from the commit until the last of them served it, or until the wait ended"`
	Slowest string   `json:"slowest,omitempty" doc:"the name of the last node to serve it, if there are several"`
	Missing []string `json:"missing,omitempty" doc:"the names of the nodes that did not serve it in time"`

	Unreachable []string `json:"unreachable,omitempty" doc:"with wait=all or a percentage, the names of the nodes that are not counted, because they seem to be dead"`
	// NoGateway refers to the answering node.
	NoGateway bool `json:"noGateway,omitempty" doc:"the node that answers runs no gateway: it has stored the change, and other nodes serve it"`
}

// Nothing is the body of a request without parameters: an empty object. It may be omitted on the unix socket.
type Nothing struct{}

// Share returns the nodes that the parameter wait asks for.
func (c *Call) Share() (Share, error) {
	word, given := c.Query["wait"]
	if !given {
		return Local, nil
	}
	share, err := ParseShare(word)
	if err != nil {
		return share, CodeBadRequest.Errorf("wait %v", err)
	}
	return share, nil
}

// CheckMessage returns an error unless the message is one line of text, so that the history remains readable.
func CheckMessage(message string) error {
	const most = 1024 // bytes
	switch {
	case len(message) > most:
		return CodeBadRequest.Errorf("message: has %d bytes, want at most %d", len(message), most)
	case !utf8.ValidString(message) || strings.ContainsFunc(message, unicode.IsControl):
		return CodeBadRequest.Errorf("message %q: must be one line of text", message)
	}
	return nil
}

// JoinFaults concatenates faults, and leaves out repetitions. The result is never nil, so that it is encoded as [].
func JoinFaults(parts ...[]spec.Fault) []spec.Fault {
	seen := map[spec.Fault]bool{}
	return slices.DeleteFunc(append([]spec.Fault{}, slices.Concat(parts...)...), func(f spec.Fault) (repeated bool) {
		repeated, seen[f] = seen[f], true
		return repeated
	})
}

// BranchOf returns the operations that a transaction has executed.
func BranchOf(t kv.Txn, result kv.Result) []kv.Op {
	if result.Succeeded {
		return t.Then
	}
	return t.Else
}

// MaxFindings is the maximum number of findings in the response to a write.
const MaxFindings = 20

// IsFreeKey reports whether a key may have any content.
func IsFreeKey(key string) bool { return !kv.Under("gateway", kv.Key(key)) }
