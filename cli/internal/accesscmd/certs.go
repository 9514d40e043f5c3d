package accesscmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation/endpoint"
	"grapevine/cli/internal/command"
)

var Certs = command.Command{
	Name: "certs", Usage: "manage the certificates that the gateway presents to its clients",
	Subcommands: []command.Command{
		{
			Name: "list", OnNode: true, Usage: "list the certificates, and on how many nodes they are served",
			Description: "NODES is the number of live nodes that serve the certificate. Nodes can have different certificate files.\n" +
				"A second table has the hosts of gateway/config/acme that wait for DNS, are ordered, or have failed.\n" +
				"\"agent tls\" shows the certificates that the nodes use to authenticate each other.",
			Flags: []command.Flag{{Name: "hosts", Usage: "list all hosts of gateway/config/acme with their states, instead of the certificates"}},
			Run:   runCertsList,
		},
		certsSet,
		certsCreate,
		certsDelete,
	},
}

// nodeCertificates is the list of certificates from one node.
type nodeCertificates struct {
	command.NodeResponse
	api.ClientCertificateList
}

// sharedCertificate is a certificate, and the nodes that serve it.
type sharedCertificate struct {
	api.ClientCertificate
	Nodes []string `json:"nodes"`
}

func runCertsList(s *command.Session) error {
	if s.Bool("hosts") {
		return listHosts(s)
	}
	answers, err := certificates(s)
	if err != nil {
		return err
	}
	shared := shareCertificates(answers)
	t := command.Table{Head: []string{"NAME", "HOSTS", "ISSUER", "EXPIRES", "SOURCE", "NODES"}, Bad: []string{"expired *"}}
	for _, cert := range shared {
		t.Add(
			cert.Name, strings.Join(cert.Hosts, ","), cert.Issuer, expiry(cert.NotAfter, time.Now()), cert.Source,
			fmt.Sprintf("%d/%d", len(cert.Nodes), len(answers)),
		)
	}
	err = command.PrintTable(s, shared, t, "no certificates: see agent certs set")
	return errors.Join(err, printUnserved(s, answers), command.Unanswered(s, answers))
}

// certificates gets the certificates of every live node, or of the one that --node names.
func certificates(s *command.Session) ([]nodeCertificates, error) {
	ask := func(node string) (n nodeCertificates) {
		n.NodeResponse = s.AskNode(node, endpoint.ListClientCertificates, &n.ClientCertificateList)
		return n
	}
	if s.IsSet("node") {
		return []nodeCertificates{ask(s.String("node"))}, nil
	}
	return command.AskEach(s, ask)
}

// shareCertificates merges the lists of all nodes, sorted by name.
func shareCertificates(answers []nodeCertificates) (shared []sharedCertificate) {
	type identity struct{ fingerprint, name, source string }
	positions := map[identity]int{}
	for _, n := range answers {
		for _, cert := range n.Certificates {
			id := identity{cert.Fingerprint, cert.Name, cert.Source}
			at, known := positions[id]
			if !known {
				at, positions[id] = len(shared), len(shared)
				shared = append(shared, sharedCertificate{ClientCertificate: cert})
			}
			if !slices.Contains(shared[at].Nodes, n.Node) {
				shared[at].Nodes = append(shared[at].Nodes, n.Node)
			}
		}
	}
	slices.SortStableFunc(shared, func(a, b sharedCertificate) int { return cmp.Compare(a.Name, b.Name) })
	return shared
}

func expiry(at, now time.Time) string {
	if now.After(at) {
		return "expired " + command.Age(at, now) + " ago"
	}
	return at.UTC().Format(time.DateOnly) + ", in " + command.FormatDuration(at.Sub(now))
}
