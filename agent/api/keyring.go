package api

import (
	"context"

	"grapevine/internal/operation"
)

// Keyring is the response to GET /v1/keyring and POST /v1/keyring/rotate. It contains no keys.
type Keyring struct {
	Generation uint64        `json:"generation" doc:"the number of rotations, including the current one"`
	Phase      string        `json:"phase" doc:"add: nodes receive the next key; use: they encrypt with it, and still accept the previous one; done: only one key is left"`
	Again      bool          `json:"again" doc:"another rotation follows, because it was requested while this one was under way"`
	Keys       []string      `json:"keys" doc:"the ids of the keys; the first is the one to encrypt with"`
	Nodes      []KeyringNode `json:"nodes" doc:"the live nodes, by name"`
}

// KeyringNode describes the gossip keys of a node.
type KeyringNode struct {
	Node    string   `json:"node" doc:"the node's name"`
	Uses    string   `json:"uses" doc:"the id of the key that it encrypts with; empty if the node did not answer"`
	Has     []string `json:"has" doc:"the ids of the keys that it accepts"`
	Ready   bool     `json:"ready" doc:"the node has finished the phase; the next phase begins when all nodes have"`
	Problem string   `json:"problem,omitempty" doc:"why it did not answer"`
}

// KeyringDone is the phase without a rotation in progress.
const KeyringDone = "done"

func (a *API) keyring(c *operation.Call) error {
	return a.answerKeyring(c, a.Cluster.Keyring)
}

func (a *API) rotateKeys(c *operation.Call) error {
	if err := c.Optional(&Nothing{}); err != nil {
		return err
	}
	return a.answerKeyring(c, a.Cluster.RotateKeys)
}

func (a *API) answerKeyring(c *operation.Call, ask func(context.Context) (Keyring, error)) error {
	return a.ask(c, func(ctx context.Context) (any, error) {
		keyring, err := ask(ctx)
		keyring.Keys, keyring.Nodes = append([]string{}, keyring.Keys...), append([]KeyringNode{}, keyring.Nodes...)
		for i := range keyring.Nodes {
			keyring.Nodes[i].Has = append([]string{}, keyring.Nodes[i].Has...)
		}
		return keyring, err
	})
}
