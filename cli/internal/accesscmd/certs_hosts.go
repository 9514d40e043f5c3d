package accesscmd

import (
	"fmt"
	"slices"
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
	"grapevine/internal/base/xslices"
)

// listHosts prints all hosts of gateway/config/acme. Their states are in the store, so one node's answer is enough.
func listHosts(s *command.Session) error {
	var list api.ClientCertificateList
	if err := s.Get(endpoint.ListClientCertificates, &list); err != nil {
		return err
	}
	return command.PrintTable(s, list.Hosts, hostTable(list.Hosts), "no hosts: see gateway/config/acme")
}

// printUnserved adds the hosts that are not in the state served to the table of certificates.
func printUnserved(s *command.Session, answers []nodeCertificates) error {
	first := slices.IndexFunc(answers, func(n nodeCertificates) bool { return len(n.Hosts) > 0 })
	if first < 0 || s.Out.Format != command.FormatTable {
		return nil
	}
	hosts := xslices.Without(answers[first].Hosts, func(h acme.HostStatus) bool { return h.State == acme.HostServed })
	if len(hosts) == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(s.Out.Writer); err != nil {
		return err
	}
	return hostTable(hosts).Write(s.Out.Writer, s.Out.Style)
}

func hostTable(hosts []acme.HostStatus) command.Table {
	t := command.Table{Head: []string{"HOST", "ORIGIN", "STATE", "NEXT ATTEMPT", "REASON"}, Bad: []string{acme.HostFailed}, Good: []string{acme.HostServed}}
	for _, h := range hosts {
		next := "-"
		if !h.NextAttempt.IsZero() {
			next = "in " + command.FormatDuration(max(time.Until(h.NextAttempt), 0).Round(time.Second))
		}
		t.Add(h.Host, string(h.Origin), h.State, next, h.Reason)
	}
	return t
}
