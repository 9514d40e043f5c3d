package dnsprovider

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"

	"github.com/miekg/dns"
)

const (
	updateTimeout = 30 * time.Second
	fudgeSeconds  = 300 // by which the clocks may differ, as RFC 8945 §10 recommends
)

// RFC2136 is a name server that accepts dynamic updates which are signed with a TSIG key.
type RFC2136 struct {
	Server    string // HOST or HOST:PORT
	KeyName   string
	Key       string // in base64
	Algorithm string // such as hmac-sha256
}

// Add implements Service.
func (s RFC2136) Add(ctx context.Context, zone, name, value string) error {
	update := new(dns.Msg).SetUpdate(zone + ".")
	// Without this condition, the server would ignore the record and report success (RFC 2136 §3.4.2.2).
	update.RRsetNotUsed([]dns.RR{&dns.CNAME{Hdr: dns.RR_Header{Name: name + ".", Rrtype: dns.TypeCNAME}}})
	update.Insert(textRecord(name, value))
	return s.send(ctx, update)
}

// Remove implements Service.
func (s RFC2136) Remove(ctx context.Context, zone, name, value string) error {
	update := new(dns.Msg).SetUpdate(zone + ".")
	update.Remove(textRecord(name, value))
	return s.send(ctx, update)
}

func textRecord(name, value string) []dns.RR {
	header := dns.RR_Header{Name: name + ".", Rrtype: dns.TypeTXT, Class: dns.ClassINET, Ttl: uint32(TTL.Seconds())}
	return []dns.RR{&dns.TXT{Hdr: header, Txt: []string{value}}}
}

func (s RFC2136) send(ctx context.Context, update *dns.Msg) error {
	if key, err := base64.StdEncoding.DecodeString(s.Key); err != nil || len(key) == 0 {
		return errors.New("dnsProvider.rfc2136.key is not in base64: store only the value of the key's field secret, without quotes")
	}
	update.SetTsig(s.KeyName+".", s.Algorithm+".", fudgeSeconds, time.Now().Unix())
	client := &dns.Client{Net: "tcp", Timeout: updateTimeout, TsigSecret: map[string]string{s.KeyName + ".": s.Key}}
	response, err := exchange(ctx, client, s.Server, update)
	switch {
	case response != nil && response.Rcode != dns.RcodeSuccess: // before err, because the signature of a refusal is often invalid
		return s.refusal(response)
	case err != nil:
		return fmt.Errorf("name server %s: %w", s.Server, err)
	case response.IsTsig() == nil:
		return fmt.Errorf("name server %s: the response has no signature: check that dnsProvider.rfc2136.server is the zone's primary server", s.Server)
	}
	return nil
}

// refusal returns the error for a response with an error code.
func (s RFC2136) refusal(response *dns.Msg) error {
	code := response.Rcode
	if signature := response.IsTsig(); signature != nil && signature.Error != dns.RcodeSuccess {
		code = int(signature.Error)
	}
	advice := "see its log"
	switch code {
	case dns.RcodeBadSig:
		advice = fmt.Sprintf("dnsProvider.rfc2136.key is not the secret of its key %s", s.KeyName)
	case dns.RcodeBadKey:
		advice = fmt.Sprintf("check that it has a key %s with the algorithm %s, and that this key may update the zone", s.KeyName, s.Algorithm)
	case dns.RcodeBadTime:
		advice = fmt.Sprintf("its clock and this node's differ by more than %d seconds", fudgeSeconds)
	case dns.RcodeRefused, dns.RcodeNotAuth, dns.RcodeNotZone:
		advice = fmt.Sprintf("check that it is the primary server of dnsProvider.zone, and that the key %s may update this TXT record", s.KeyName)
	case dns.RcodeYXRrset:
		advice = "the name has a CNAME that was not followed: remove it, or set dnsProvider.resolvers to servers that know it"
	}
	return fmt.Errorf("name server %s responded with %s: %s", s.Server, codeName(code), advice)
}
