package nodeauth_test

import (
	"fmt"

	"grapevine/agent/nodeauth"
)

// The first node founds a cluster and creates a token, which the operator copies to the next node.
func ExampleBootstrap() {
	first, err := nodeauth.Bootstrap(nodeauth.Options{Node: "01arz3ndektsv4rrffq69g5fav"})
	if err != nil {
		panic(err)
	}
	token, record, err := first.Cluster().NewToken(nodeauth.TokenOptions{Role: nodeauth.Edge, Seeds: []string{"10.0.0.1:7946"}})
	if err != nil {
		panic(err)
	}
	// record is stored under record.Key(), and the other node gets token.Encode().
	read, err := nodeauth.ParseToken(token.Encode())
	fmt.Println(read.Role, read.Seeds, read.Cluster == first.Cluster().ID(), read.ID() == record.ID, err)
	// Output: edge [10.0.0.1:7946] true true <nil>
}
