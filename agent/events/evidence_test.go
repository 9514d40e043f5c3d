package events

import (
	"path/filepath"
	"testing"
	"time"
)

// forget restarts a node, which then has no problems.
func (n *node) forget() {
	n.stop()
	n.change(0, func() { n.problems = nil })
	n.start()
}

func TestRestartEndsNoProblem(t *testing.T) {
	for _, problem := range []Problem{failure, {Kind: BreakerOpened, Subject: Subject{Cluster: "shop"}}} {
		for _, evidence := range []Evidence{Works, Absent} {
			for _, size := range []int{1, 4} {
				simulate(t, size, func(s *simulation) {
					n := s.nodes[size-1]
					n.file = filepath.Join(s.t.TempDir(), "events.json")
					n.forget()
					s.change(time.Minute, func() { n.problems = []Problem{problem} })
					s.want(string(problem.Kind))
					n.forget()
					// Another node may reach what n can't.
					s.change(0, func() { s.nodes[0].evidence, n.evidence = Works, Untried })
					s.change(3*time.Minute, func() { s.leader = s.nodes[size/2] })
					s.want("")
					s.change(20*time.Second, func() { n.evidence = evidence })
					s.want(string(problemTypes[problem.Kind].end))
				})
			}
		}
	}
}

func TestDestinationBehindAnOpenBreakerMustWorkToRecover(t *testing.T) {
	simulate(t, 1, func(s *simulation) {
		n := s.nodes[0]
		breaker := Problem{Kind: BreakerOpened, Subject: Subject{Cluster: failure.Subject.Cluster}}
		s.change(time.Minute, func() { n.problems, n.evidence = []Problem{failure, breaker}, Untried })
		s.take()
		s.change(3*time.Minute, func() { n.problems = []Problem{breaker} })
		s.want("")
		s.change(time.Minute, func() { n.evidence = Works })
		s.want("destination.recovered")
	})
}

func TestDeathEndsNoProblem(t *testing.T) {
	simulate(t, 3, func(s *simulation) {
		certificate := Subject{Certificate: "a.pem"}
		s.change(time.Minute, func() {
			s.nodes[0].problems = []Problem{
				failure, {Kind: BreakerOpened}, {Kind: CertificateFailed, Subject: certificate}, {Kind: CertificateExpiring, Subject: certificate}, {Kind: MaintenanceForgotten},
			}
		})
		s.take()
		s.nodes[0].kill()
		s.change(3*time.Minute, func() { s.leader = s.nodes[1] })
		s.want("node.failed")
		s.change(time.Minute, func() { s.nodes[2].evidence = Works })
		s.want("breaker.closed destination.recovered")
		s.nodes[0].forget()
		s.see(warmUp / 2)
		s.want("maintenance.ended node.recovered")
		s.see(warmUp)
		s.want("certificate.replaced certificate.recovered")
	})
}

func TestRecoveredNodeResponds(t *testing.T) {
	simulate(t, 3, func(s *simulation) {
		s.nodes[2].kill()
		s.see(time.Minute)
		s.want("node.failed")
		s.change(time.Minute, func() { s.nodes[2].listed = true })
		s.want("")
	})
}
