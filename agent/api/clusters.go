package api

import (
	"net/http"

	"grapevine/agent/access"
	"grapevine/gateway"
)

// ClusterList is the response to GET /v1/clusters.
type ClusterList struct {
	Rev      string                `json:"rev" doc:"the revision of the live table"`
	Clusters []gateway.LiveCluster `json:"clusters" doc:"by id"`
}

// BreakerReset is the body of POST /v1/clusters/reset-breaker.
type BreakerReset struct {
	Cluster string `json:"cluster" doc:"the cluster whose circuit breaker to reset"`
}

// BreakerState is the response to it.
type BreakerState struct {
	Node    string `json:"node" doc:"the node whose breaker was reset"`
	Cluster string `json:"cluster" doc:"the cluster"`
	Before  string `json:"before" doc:"the previous state: closed, open or half-open; the new state is closed"`
}

func clusterOperations(a *API) []operation {
	noSuchCluster := answer{status: 404, text: "not_found: the live table has no such cluster, or it has no breaker", document: Problem{}}
	return []operation{
		{
			name: "listClusters", gateway: true, method: http.MethodGet, path: "/v1/clusters", serve: a.clusters,
			role: access.RoleRead, scope: allKeys,
			summary: "The live clusters",
			text:    "Lists each cluster with its circuit breaker and the health and load of its destinations, as the answering node sees them.",
			answers: []answer{{status: 200, text: "the clusters", document: ClusterList{}}},
		},
		{
			name: "getCluster", gateway: true, method: http.MethodGet, path: "/v1/clusters/{cluster}", serve: a.cluster,
			role: access.RoleRead, scope: allKeys,
			summary: "One live cluster",
			answers: []answer{{status: 200, text: "the cluster", document: gateway.LiveCluster{}}, noSuchCluster},
		},
		{
			name: "resetBreaker", gateway: true, method: http.MethodPost, path: "/v1/clusters/reset-breaker", serve: a.resetBreaker,
			role: access.RoleWrite, scope: allKeys,
			summary: "Close a cluster's circuit breaker",
			text:    "This closes it immediately on the node that answers, and clears its counts. It opens again if the cluster keeps failing.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: BreakerReset{}, limit: maxSmallBody},
			answers: []answer{{status: 200, text: "the circuit breaker is closed", document: BreakerState{}}, badRequest, noSuchCluster},
		},
	}
}

func (a *API) clusters(c *call) error {
	table := a.Gateway.Table()
	c.answer(http.StatusOK, ClusterList{Rev: table.Rev().String(), Clusters: table.Clusters()})
	return nil
}

func (a *API) cluster(c *call) error {
	status, found := a.Gateway.Table().Cluster(c.rest)
	if !found {
		return noCluster(c.rest)
	}
	c.answer(http.StatusOK, status)
	return nil
}

func noCluster(id string) error {
	return codeNotFound.errorf("cluster %q: the live table has no such cluster; GET /v1/clusters lists them", id)
}

func (a *API) resetBreaker(c *call) error {
	var doc BreakerReset
	if err := c.document(maxSmallBody, &doc); err != nil {
		return err
	}
	if doc.Cluster == "" {
		return codeBadRequest.errorf("cluster: is missing")
	}
	before, found := a.Gateway.Table().ResetBreaker(doc.Cluster)
	switch {
	case !found:
		return noCluster(doc.Cluster)
	case before == "":
		return codeNotFound.errorf("cluster %q: has no circuit breaker; resilience.circuitBreaker gives it one", doc.Cluster)
	}
	a.Logger.Info("circuit breaker was reset by an operator", "cluster", doc.Cluster, "before", before, "by", c.author())
	c.answer(http.StatusOK, BreakerState{Node: a.Node().Name, Cluster: doc.Cluster, Before: before})
	return nil
}
