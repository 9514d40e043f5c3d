package plan

import (
	"grapevine/gateway/announced/hostlocal"
	"grapevine/kv"
)

// locate returns an instance with the host of its address. It returns i itself if that is unchanged, or if i is nil.
func (p *planner) locate(i *Instance) *Instance {
	if i == nil {
		return nil
	}
	host := p.hosts.HostOf(i.Address(), i.Ownership.Owner)
	if host == i.Host {
		return i
	}
	located := *i
	located.Host = host
	return &located
}

// hasMoved reports whether the node with a key advertises another address than in the previous plan.
func (p *planner) hasMoved(key kv.Key) bool {
	node := kv.OwnerID(key[len(hostlocal.NodePrefix):])
	return hostlocal.Advertised(p.base.View, node) != hostlocal.Advertised(p.View, node)
}

// hostLocalInstances returns the keys of the instances whose addresses belong to a host.
func (p *planner) hostLocalInstances() (keys []kv.Key) {
	for _, i := range p.announced.instances.Under("") {
		if i.Host != (hostlocal.Host{}) {
			keys = append(keys, i.Key)
		}
	}
	return keys
}

// SharesAddress reports whether two valid instances have the same address on the same host.
func (i *Instance) SharesAddress(other *Instance) bool { return i.claim() == other.claim() }
