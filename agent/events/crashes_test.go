package events

import (
	"testing"
	"time"
)

func TestCrashIsRecordedOnce(t *testing.T) {
	simulate(t, 5, func(s *simulation) {
		s.change(time.Minute, func() {
			s.nodes[4].old = true // it can't be the reporter, like a node without a gateway
			s.nodes[4].crashes = []Crash{{ID: "x", Cluster: "shop", Instance: "a", Reason: "exit status 137"}}
		})
		e := s.want("instance.crashed")[0]
		if want := "instance shop/a on node n004 has crashed: exit status 137"; e.Text != want || !e.IsBad() {
			s.t.Errorf("got %+v, want a bad event with the text %q", e, want)
		}
		s.change(time.Minute, func() { s.leader = s.nodes[1] })
		s.want("")
		if open := s.nodes[1].list().Open; len(open) > 0 {
			s.t.Errorf("got the open problems %v, want none", open)
		}
	})
}
