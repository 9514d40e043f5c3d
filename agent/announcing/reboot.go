package announcing

import (
	"net/netip"

	"grapevine/gateway/announced/hostlocal"
	"grapevine/gateway/spec"
)

// WithdrawLocal withdraws the instances from before the agent's start that ran on this host. Call it after a reboot, which has
// ended their programs: their ports may now belong to a program that is still starting, or to another one. An instance that an
// operator has drained with Drain stays, so that its drain does.
func (l *Leases) WithdrawLocal() {
	for _, key := range l.o.Own.Pending() {
		instance, _ := l.stored(key)
		if instance != nil && !l.drainedBefore(key) && l.isOnThisHost(instance.Address) {
			_ = l.o.Own.Withdraw(key) // withdrawing can't fail
			l.o.Logger.Info("instance is withdrawn", "key", string(key), "reason", "its host has rebooted")
		}
	}
}

func (l *Leases) isOnThisHost(address spec.Address) bool {
	_, isSocket := address.Socket()
	if l.o.IsLocal == nil || isSocket || hostlocal.IsLoopback(address) {
		return true
	}
	ip, err := netip.ParseAddr(address.Hostname())
	if err != nil {
		return false
	}
	isLocal, _ := l.o.IsLocal(ip) // in doubt, the instance stays until the node gives up on its client
	return isLocal
}
