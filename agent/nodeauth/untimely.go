package nodeauth

import (
	"crypto/tls"
	"errors"
	"time"
)

// untimelyFor is how long a rejected certificate is reported. Nodes try to reach each other more often.
const untimelyFor = time.Minute

// Untimely is a member's certificate that this node has rejected because it has expired or is not valid yet.
type Untimely struct {
	Node                string
	NotBefore, NotAfter time.Time

	rejected time.Time // has a monotonic reading
}

func (u *Untimely) validAt(now time.Time) bool {
	return !now.Before(u.NotBefore) && !now.After(u.NotAfter)
}

// Untimely returns a member's certificate that this node has recently rejected because of its dates, and would still reject. The
// usual cause is a wrong clock.
func (i *Identity) Untimely() (Untimely, bool) {
	u := i.untimely.Load()
	if u == nil || time.Since(u.rejected) > untimelyFor || u.validAt(i.time()) {
		return Untimely{}, false
	}
	return *u, true
}

// noteRejection remembers the certificate in the error of a handshake, if it is Untimely.
func (i *Identity) noteRejection(err error) {
	failed, is := errors.AsType[*tls.CertificateVerificationError](err)
	if !is || len(failed.UnverifiedCertificates) == 0 {
		return
	}
	leaf := failed.UnverifiedCertificates[0]
	peer, err := i.cluster.peer(leaf)
	if err != nil || i.denied(peer.Node) || leaf.CheckSignatureFrom(i.cluster.ca) != nil { // strangers must not raise alarms
		return
	}
	u := &Untimely{peer.Node, leaf.NotBefore, leaf.NotAfter, time.Now()}
	if known, there := i.Untimely(); !u.validAt(i.time()) && (!there || known.Node == u.Node) { // an alarm keeps its text
		i.untimely.Store(u)
	}
}

// noteAcceptance forgets the rejected certificate of a node.
func (i *Identity) noteAcceptance(node string) {
	if u := i.untimely.Load(); u != nil && u.Node == node {
		i.untimely.CompareAndSwap(u, nil)
	}
}
