// Package events records when a problem of the cluster begins and ends, and sends these events to webhooks.
//
// One node is the reporter, normally the leader. Every second it asks nodes for their current problems, compares them
// with the journal, and records the differences as events. So a problem causes one event, however many nodes see it.
//
// The journal contains the events and the state of their deliveries. The reporter copies it to a few other nodes, the
// replicas. Any two journals can be merged, so a new reporter continues where the previous one stopped, and no quorum
// is needed. docs/design/services.md#events has the reasons.
//
// A Recorder is safe for concurrent use.
package events
