package gatewayapi

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
)

type classStatus struct {
	Conditions        []condition `json:"conditions,omitempty"`
	SupportedFeatures []reference `json:"supportedFeatures,omitempty"`
}

// gatewayStatus is also the status of a ListenerSet.
type gatewayStatus struct {
	Addresses            []address        `json:"addresses,omitempty"`
	Conditions           []condition      `json:"conditions,omitempty"`
	Listeners            []listenerStatus `json:"listeners,omitempty"`
	AttachedListenerSets *int             `json:"attachedListenerSets,omitempty"`
}

type address struct {
	Type  string `json:"type,omitempty"`
	Value string `json:"value"`
}

type listenerStatus struct {
	Name           string      `json:"name"`
	SupportedKinds []reference `json:"supportedKinds"`
	AttachedRoutes int         `json:"attachedRoutes"`
	Conditions     []condition `json:"conditions"`
}

type routeStatus struct {
	Parents []parentStatus `json:"parents"`
}

type policyStatus struct {
	Ancestors []parentStatus `json:"ancestors"`
}

// parentStatus is one controller's status for a parent of a route, or for an ancestor of a policy.
type parentStatus struct {
	ParentRef      *reference  `json:"parentRef,omitempty"`
	AncestorRef    *reference  `json:"ancestorRef,omitempty"`
	ControllerName string      `json:"controllerName"`
	Conditions     []condition `json:"conditions"`
}

type condition struct {
	Type               string `json:"type"`
	Status             string `json:"status"`
	Reason             string `json:"reason"`
	Message            string `json:"message"`
	ObservedGeneration int64  `json:"observedGeneration,omitempty"`
	LastTransitionTime string `json:"lastTransitionTime"`
}

// Types of conditions.
const (
	accepted         = "Accepted"
	programmed       = "Programmed"
	resolvedRefs     = "ResolvedRefs"
	conflicted       = "Conflicted"
	partiallyInvalid = "PartiallyInvalid"
	insecureFrontend = "InsecureFrontendValidationMode"
)

var ownTypes = []string{accepted, programmed, resolvedRefs, conflicted, partiallyInvalid, insecureFrontend}

// problem is the reason and the message of a condition. The zero value means that there is no problem.
type problem struct{ reason, message string }

// maxMessage keeps a message far below the API server's limit, although it may quote a resource.
const maxMessage = 1024

func problemf(reason, format string, args ...any) problem {
	return problem{reason, shorten(fmt.Sprintf(format, args...))}
}

func shorten(message string) string {
	return strings.ToValidUTF8(message[:min(len(message), maxMessage)], "")
}

func (p problem) exists() bool { return p.reason != "" }

// denies returns a condition that is true unless the problem exists.
func (p problem) denies(conditionType string) condition {
	if p.exists() {
		return condition{Type: conditionType, Status: "False", Reason: p.reason, Message: p.message}
	}
	return condition{Type: conditionType, Status: "True", Reason: conditionType}
}

// affirms returns a true condition that describes the problem.
func (p problem) affirms(conditionType string) condition {
	return condition{Type: conditionType, Status: "True", Reason: p.reason, Message: p.message}
}

// rejection returns the problem if the gateway has rejected keys of the object.
func (t *translation) rejection(reason string, owner kuberoutes.Ref) problem {
	if why, rejected := t.Rejected[owner]; rejected {
		return problemf(reason, "The gateway has rejected the configuration: %s", why)
	}
	return problem{}
}

// conditions completes the wanted conditions of an object, and adds the conditions of other controllers.
func (t *translation) conditions(o kuberoutes.Object, present []condition, wanted ...condition) []condition {
	all := slices.Clone(wanted)
	for i := range all {
		c := &all[i]
		c.ObservedGeneration = o.Meta().Generation
		if at := slices.IndexFunc(present, func(p condition) bool { return p.Type == c.Type && p.Status == c.Status }); at >= 0 {
			c.LastTransitionTime = present[at].LastTransitionTime
		} else {
			c.LastTransitionTime = t.Now.UTC().Format(time.RFC3339)
		}
	}
	for _, c := range present {
		if !slices.Contains(ownTypes, c.Type) {
			all = append(all, c)
		}
	}
	return all
}

// parentStatuses replaces this controller's entries. All entries keep their positions, so that controllers don't undo
// each other's order forever.
func (t *translation) parentStatuses(o kuberoutes.Object, present, wanted []parentStatus) []parentStatus {
	all, wanted := []parentStatus{}, slices.Clone(wanted)
	add := func(s parentStatus, before []condition) {
		s.ControllerName, s.Conditions = t.Controller(), t.conditions(o, before, s.Conditions...)
		all = append(all, s)
	}
	for _, p := range present {
		if p.ControllerName != t.Controller() {
			all = append(all, p)
		} else if at := slices.IndexFunc(wanted, func(w parentStatus) bool {
			return reflect.DeepEqual(cmp.Or(w.ParentRef, w.AncestorRef), cmp.Or(p.ParentRef, p.AncestorRef))
		}); at >= 0 {
			add(wanted[at], p.Conditions)
			wanted = slices.Delete(wanted, at, at+1)
		}
	}
	for _, w := range wanted {
		add(w, nil)
	}
	if len(all)+len(present) == 0 {
		return present // an absent list needs no update
	}
	return all
}

// setStatus adds a status to the output, unless the object already has it.
func (t *translation) setStatus(kind *kuberoutes.Kind, o kuberoutes.Object, present, wanted any) (differs bool) {
	differs = !reflect.DeepEqual(present, wanted)
	if differs {
		t.out.Statuses = append(t.out.Statuses, kuberoutes.Status{Kind: kind, Object: o, Status: wanted})
	}
	return differs
}
