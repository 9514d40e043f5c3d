package traefik

import (
	"cmp"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

// certificates returns the files of certificates. The default certificate comes first, which makes it the gateway's.
func (c *converter) certificates(roots []*source.Node) (all []spec.CertificateFiles) {
	var entries []*source.Node
	for _, root := range roots {
		store := root.Get("tls", "stores", "default")
		if n := store.Get("defaultCertificate"); n != nil {
			entries = slices.Insert(entries, 0, n)
		}
		if n := store.Get("defaultGeneratedCert"); n != nil {
			c.order(n.Get("resolver"), namesOf(n.Get("domain")))
		}
		entries = append(entries, root.Get("tls", "certificates").All()...)
	}
	for _, n := range entries {
		n.Get("stores").Skip() // Traefik has only the default store
		files := spec.CertificateFiles{Cert: existing(n.Get("certFile")), Key: existing(n.Get("keyFile"))}
		if files.Cert == "" || files.Key == "" { // the values are not quoted, because they can be the key itself
			c.Omit(n, "certFile and keyFile must be files of this machine; to do: add them to the section certificates, or use agent certs set")
			continue
		}
		all = append(all, files)
	}
	return importer.Unique(all)
}

// existing returns the absolute path of the file that n names, or "" if there is no such file.
func existing(n *source.Node) string {
	name, err := filepath.Abs(n.Text())
	info, absent := os.Stat(name)
	if cmp.Or(err, absent) != nil || !info.Mode().IsRegular() {
		return ""
	}
	return name
}

// order has all requests for certificates from one resolver.
type order struct {
	resolver *source.Node // the first mention of its name
	hosts    []spec.Host
}

func (c *converter) order(resolver *source.Node, hosts []spec.Host) {
	if resolver.Text() == "" || !resolver.Spend(len(c.orders)) {
		return
	}
	i := slices.IndexFunc(c.orders, func(o order) bool { return o.resolver.Text() == resolver.Text() })
	if i < 0 {
		c.orders = append(c.orders, order{resolver, hosts})
	} else {
		c.orders[i].hosts = append(c.orders[i].hosts, hosts...)
	}
}

// orderFor requests the certificates of a router: for its domains, or else for the names in its Host matchers.
func (c *converter) orderFor(tls *source.Node, rule alternatives) {
	var hosts []spec.Host
	for _, domain := range tls.Get("domains").All() {
		hosts = append(hosts, namesOf(domain)...)
	}
	if hosts == nil {
		for _, m := range slices.Concat(rule...) {
			if m.name == "host" && !m.negated {
				hosts = append(hosts, hostsNamed(m.args)...)
			}
		}
	}
	c.order(tls.Get("certResolver"), importer.Unique(hosts))
}

func namesOf(domain *source.Node) []spec.Host {
	return hostsNamed(append(source.Texts[string](domain.Get("main")), source.Texts[string](domain.Get("sans"))...))
}

// convertResolvers converts the first resolver in use that the files define. Traefik has agreed to the terms of its
// authority, and has published its hosts. That is not known of any other authority or host.
func (c *converter) convertResolvers(files []spec.CertificateFiles) {
	var acme *spec.ACME
	var first *source.Node
	for _, o := range c.orders {
		n := c.resolvers.find(o.resolver.Text(), noProvider).Get("acme")
		own, problem := authority(n)
		if problem == "" && acme == nil {
			acme, first = own, n
		}
		if problem == "" && (own.Directory != acme.Directory || own.Challenge != acme.Challenge) {
			problem = "the gateway has only one authority and one type of challenge"
		}
		if problem != "" {
			c.Note(o.resolver, "gateway/config/acme has no certificates for %v: %s", importer.Unique(o.hosts), problem)
			continue
		}
		for _, host := range o.hosts {
			_, isWildcard := host.Wildcard()
			// A name without a dot could be a word such as routes.
			isValid := strings.Contains(string(host), ".") && !importer.IsInvalidHost(host)
			if isValid && (!isWildcard || acme.Challenge == "dns") {
				acme.Hosts = append(acme.Hosts, host)
			} else {
				c.Note(o.resolver, "not converted for %s: a certificate needs a full name, and a wildcard needs dnsChallenge", host)
			}
		}
	}
	if acme == nil {
		return
	}
	acme.Hosts = uncovered(importer.Unique(acme.Hosts), files)
	if len(acme.Hosts) == 0 || !c.Add("config", "acme", acme, first) {
		return
	}
	c.Note(first, "info: the gateway orders new certificates with an account of its own, and agrees to this authority's terms as Traefik did")
	if acme.Challenge == "dns" {
		c.Note(first.Get("dnsChallenge"), "to do: set dnsProvider with its secret in gateway/config/acme, or use agent run --acme-dns-command")
	}
}

// authority returns the settings of a resolver without hosts, or else why they can't be converted.
func authority(n *source.Node) (acme *spec.ACME, problem string) {
	for _, name := range []string{"storage", "httpChallenge", "tlsChallenge", "dnsChallenge", "eab"} {
		n.Get(name).Skip()
	}
	acme = &spec.ACME{Email: n.Get("email").Text(), Directory: spec.URL(n.Get("caServer").Text()), Profile: n.Get("profile").Text()}
	if section(n, "dnsChallenge") != nil {
		acme.Challenge = "dns"
	}
	// Add would clear an invalid directory, and so select Let's Encrypt.
	_, err := spec.Decode("gateway/config/acme", spec.Encode(&spec.ACME{Hosts: []spec.Host{"example.com"}, Directory: acme.Directory}), spec.FormJSON)
	switch {
	case n == nil:
		return nil, "the resolver is not in the files, so its authority is unknown; to do: give Traefik's static file or its Compose file too"
	case strings.Contains(acme.Email+string(acme.Directory)+acme.Profile, "${"):
		return nil, "the resolver has a variable without a value; to do: set it for a Compose file, or write the value in a static file, where Traefik replaces none"
	case err != nil:
		return nil, "caServer is not a valid directory"
	case n.Get("eab") != nil:
		return nil, "an external account needs keyId and macKey"
	}
	return acme, ""
}

// uncovered removes the hosts that a wildcard among them or a file covers. Traefik orders no certificate for these, so
// their names may be private.
func uncovered(hosts []spec.Host, files []spec.CertificateFiles) []spec.Host {
	listed, inFiles := map[spec.Host]bool{}, map[spec.Host]bool{}
	for _, host := range hosts {
		listed[host] = true
	}
	for _, f := range files {
		for _, host := range namesIn(f.Cert) {
			inFiles[host] = true
		}
	}
	return slices.DeleteFunc(hosts, func(host spec.Host) bool {
		_, domain, _ := strings.Cut(string(host), ".")
		wildcard := spec.Host("*." + domain)
		return inFiles[host] || inFiles[wildcard] || (listed[wildcard] && host != wildcard)
	})
}

// namesIn returns nil for an invalid file, which the gateway reports when it starts.
func namesIn(file string) []spec.Host {
	data, _ := source.ReadRegular(file, userinput.Credential)
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			return hostsNamed(cert.DNSNames)
		}
	}
	return nil
}

func hostsNamed(names []string) []spec.Host { return xslices.Map(names, hostOf) }
