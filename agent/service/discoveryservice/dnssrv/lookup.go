package dnssrv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"grapevine/gateway/discovery"
)

const (
	queryTimeout = 3 * time.Second
	resendAfter  = time.Second // a datagram or its response may be lost
	udpSize      = 1232        // fits into the smallest IPv6 packet, so it is never fragmented
	maxAliases   = 8
	// surelyWhole is the size up to which a datagram has room for another record, so that none was left out. Consul leaves
	// out records without setting the flag TC.
	surelyWhole = udpSize / 2
)

// lookup is the queries to one server that result in one list.
type lookup struct {
	dial     dialFunc
	server   string
	later    []string      // the servers after it, for the targets that it fails to look up
	fallback bool          // an earlier server has failed
	ttl      time.Duration // the shortest of the records used
	skipped  discovery.EntryErrors
}

// records returns the records of name or of its canonical name, and the response that had them. No records and no error
// means that the server knows that there are none.
func (l *lookup) records(ctx context.Context, name string, kind uint16) (found []dns.RR, response *dns.Msg, err error) {
	asked := false // whether response is the response to a query for name
	for aliases := 0; aliases <= maxAliases; {
		if response != nil {
			if found := l.pick(response.Answer, name, kind); len(found) > 0 {
				return found, response, nil
			}
			if alias := l.pick(response.Answer, name, dns.TypeCNAME); len(alias) > 0 {
				name, asked = alias[0].(*dns.CNAME).Target, false
				aliases++
				continue
			}
			if asked {
				return nil, response, l.absent(response)
			}
		}
		if response, err = l.query(ctx, name, kind); err != nil {
			return nil, nil, err
		}
		asked = true
	}
	return nil, nil, fmt.Errorf("more than %d CNAME records in a row", maxAliases)
}

// pick returns the matching records of a section, and notes their TTL.
func (l *lookup) pick(section []dns.RR, name string, kind uint16) (found []dns.RR) {
	for _, rr := range section {
		if h := rr.Header(); h.Rrtype == kind && h.Class == dns.ClassINET && strings.EqualFold(h.Name, name) {
			found = append(found, rr)
			l.ttl = min(l.ttl, time.Duration(h.Ttl)*time.Second)
		}
	}
	return found
}

// absent returns nil if a response without the requested records says that there are none (RFC 2308 §2).
func (l *lookup) absent(response *dns.Msg) error {
	if len(response.Answer) > 0 {
		return errors.New("responded with other records than the requested ones")
	}
	for _, rr := range response.Ns {
		if soa, ok := rr.(*dns.SOA); ok {
			l.ttl = min(l.ttl, time.Duration(min(soa.Hdr.Ttl, soa.Minttl))*time.Second)
			return nil
		}
	}
	referral := response.Rcode == dns.RcodeSuccess && slices.ContainsFunc(response.Ns, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeNS })
	if referral || !response.Authoritative && !response.RecursionAvailable {
		return errors.New("does not resolve this name; use a recursive resolver, or the server of the zone")
	}
	l.ttl = 0 // without an SOA record, the absence must not be cached (RFC 2308 §5)
	return nil
}

// checkAuthority returns nil if the server can be believed that a name has no records.
func (l *lookup) checkAuthority(response *dns.Msg, name string) error {
	if l.fallback && !response.Authoritative {
		return fmt.Errorf("knows no records, but is only a fallback and not authoritative for %s", name)
	}
	return nil
}

// query returns a complete response with the code NOERROR or NXDOMAIN.
func (l *lookup) query(ctx context.Context, name string, kind uint16) (*dns.Msg, error) {
	response, err := l.exchange(ctx, "udp", new(dns.Msg).SetQuestion(name, kind).SetEdns0(udpSize, false))
	// A truncated response may end within a record, and so come with an error. FORMERR means that EDNS is unknown.
	switch {
	case response != nil && (response.Truncated || response.Rcode == dns.RcodeFormatError):
		response, err = l.exchange(ctx, "tcp", new(dns.Msg).SetQuestion(name, kind))
	case err == nil && response.Len() > surelyWhole:
		// A server that offers no TCP may still have sent all records.
		if whole, err := l.exchange(ctx, "tcp", new(dns.Msg).SetQuestion(name, kind)); err == nil && whole.Rcode == dns.RcodeSuccess {
			response = whole
		}
	}
	var failed *net.OpError
	switch {
	case errors.As(err, &failed):
		return nil, fmt.Errorf("%s: %w", failed.Net, failed.Err) // without the local port, which differs each time
	case err != nil:
		return nil, err
	case response.Rcode != dns.RcodeSuccess && response.Rcode != dns.RcodeNameError:
		return nil, fmt.Errorf("responded with %s", cmp.Or(dns.RcodeToString[response.Rcode], fmt.Sprint("code ", response.Rcode)))
	case response.Truncated:
		return nil, errors.New("the records don't fit into a response of 64 KiB")
	case !response.Response || len(response.Question) != 1 || response.Question[0].Qtype != kind || !strings.EqualFold(response.Question[0].Name, name):
		return nil, errors.New("responded to another question")
	}
	return response, nil
}

func (l *lookup) exchange(ctx context.Context, network string, query *dns.Msg) (*dns.Msg, error) {
	limited, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	conn, err := l.dial(limited, network, l.server)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })() // the library only uses the deadline of a context
	for wait := resendAfter; network == "udp" && wait < queryTimeout; wait += resendAfter {
		// On the same socket, so that a late response to an earlier copy counts too. If the write fails, so does the read.
		again := query.Copy()
		defer time.AfterFunc(wait, func() { _ = (&dns.Conn{Conn: conn}).WriteMsg(again) }).Stop()
	}
	response, _, err := (&dns.Client{Timeout: queryTimeout}).ExchangeWithConnContext(limited, query, &dns.Conn{Conn: conn})
	return response, err
}
