// Package srvtest is a DNS server for tests of service discovery.
package srvtest

import (
	"fmt"
	"net"
	"testing"

	"github.com/miekg/dns"
)

// Serve starts a DNS server that has one instance for every service, and returns its address.
func Serve(t *testing.T, instance *net.TCPAddr) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	records := map[uint16]string{dns.TypeSRV: fmt.Sprintf("SRV 0 1 %d a.example.com.", instance.Port), dns.TypeA: "A " + instance.IP.String()}
	server := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, request *dns.Msg) {
		answer, question := new(dns.Msg).SetReply(request), request.Question[0]
		if text, known := records[question.Qtype]; known {
			record, _ := dns.NewRR(question.Name + " 60 IN " + text)
			answer.Answer = append(answer.Answer, record)
		}
		w.WriteMsg(answer)
	})}
	go server.ActivateAndServe()
	t.Cleanup(func() { conn.Close() })
	return conn.LocalAddr().String()
}
