package api

import (
	"net/http"
	"strings"

	"grapevine/gateway"
	"grapevine/internal/operation"
	"grapevine/internal/operation/endpoint"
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

func clusterOperations(a *API) []operation.Operation {
	noSuchCluster := operation.Response{Status: 404, Text: "not_found: the live table has no such cluster, or it has no breaker", Document: Problem{}}
	return []operation.Operation{
		{
			Endpoint: endpoint.ListClusters, NeedsGateway: true, Serve: a.clusters,
			Summary:   "The live clusters",
			Text:      "Lists each cluster with its circuit breaker and the health and load of its destinations, as the answering node sees them.",
			Responses: []operation.Response{{Status: 200, Text: "the clusters", Document: ClusterList{}}},
		},
		{
			Endpoint: endpoint.GetCluster, NeedsGateway: true, Serve: a.cluster,
			Summary:   "One live cluster",
			Responses: []operation.Response{{Status: 200, Text: "the cluster", Document: gateway.LiveCluster{}}, noSuchCluster},
		},
		{
			Endpoint: endpoint.ResetBreaker, NeedsGateway: true, Serve: a.resetBreaker,
			Summary:   "Close a cluster's circuit breaker",
			Text:      "This closes it immediately on the node that answers, and clears its counts. It opens again if the cluster keeps failing.",
			Params:    []operation.Param{operation.TimeoutParam},
			Body:      &operation.Body{Types: []string{operation.TypeJSON}, Document: BreakerReset{}, Limit: operation.MaxSmallBody},
			Responses: []operation.Response{{Status: 200, Text: "the circuit breaker is closed", Document: BreakerState{}}, operation.BadRequest, noSuchCluster},
		},
	}
}

func (a *API) clusters(c *operation.Call) error {
	table := a.Gateway.Table()
	own := operation.Only(table.Clusters(), func(cluster gateway.LiveCluster) bool { return c.OwnsCluster(cluster.ID) })
	c.Answer(http.StatusOK, ClusterList{Rev: table.Rev().String(), Clusters: own})
	return nil
}

func (a *API) cluster(c *operation.Call) error {
	if err := c.CoversCluster(c.Rest); err != nil {
		return err
	}
	status, found := a.Gateway.Table().Cluster(strings.ToLower(c.Rest))
	if !found {
		return noCluster(c.Rest)
	}
	c.Answer(http.StatusOK, status)
	return nil
}

func noCluster(id string) error {
	return operation.CodeNotFound.Errorf("cluster %q: the live table has no such cluster; GET /v1/clusters lists them", id)
}

func (a *API) resetBreaker(c *operation.Call) error {
	var doc BreakerReset
	if err := c.Document(operation.MaxSmallBody, &doc); err != nil {
		return err
	}
	if doc.Cluster == "" {
		return operation.CodeBadRequest.Errorf("cluster: is missing")
	}
	before, found := a.Gateway.Table().ResetBreaker(strings.ToLower(doc.Cluster))
	switch {
	case !found:
		return noCluster(doc.Cluster)
	case before == "":
		return operation.CodeNotFound.Errorf("cluster %q: has no circuit breaker; resilience.circuitBreaker gives it one", doc.Cluster)
	}
	a.Logger.Info("circuit breaker was reset by an operator", "cluster", doc.Cluster, "before", before, "by", c.Author())
	c.Answer(http.StatusOK, BreakerState{Node: a.BareNode().Name, Cluster: doc.Cluster, Before: before})
	return nil
}
