package agenttest_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/nodeauth"
	"grapevine/agent/stats"
	"grapevine/internal/testing/memnet"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// standIns are the other members of a cluster with one real node, which leads. They have no state: they are announced
// in packets, and one server responds to the calls for all of them. The real node runs without TLS and probes nobody.
type standIns struct {
	t       *testing.T
	node    *agenttest.Simulated
	packets net.PacketConn
	label   string      // of the cluster's packets
	cipher  cipher.AEAD // with the gossip key
	size    int         // number of stand-ins that have joined

	mu    sync.Mutex     // guards calls
	calls map[string]int // by path
}

const (
	standInHost = "127.0.0.2"
	nodePort    = 7946
)

func standInID(i int) string { return fmt.Sprintf("01j%023d", i) }

func standInIP(i int) netip.Addr { return netip.AddrFrom4([4]byte{127, 1, byte(i >> 8), byte(i)}) }

func newStandIns(t *testing.T) *standIns {
	network := memnet.New(1)
	network.SetDelay(300*time.Microsecond, 700*time.Microsecond)
	listener, err := network.Host(standInHost).Listen(nodePort)
	if err != nil {
		t.Fatal(err)
	}
	s := &standIns{t: t, calls: map[string]int{}}
	if s.packets, err = network.Host(standInHost).ListenPacket(nodePort); err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() {
		network.Host(standInHost).Crash()
		serving.Wait()
	})
	serving.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			serving.Go(func() { s.serve(conn) })
		}
	})
	simulation := agenttest.NewSimulation(t, network, "127.0.0")
	simulation.Quiet = true
	s.node = simulation.Add()
	s.node.Change = func(o *cluster.Options) {
		o.Insecure, o.Gossip.Probe = true, 1000*time.Hour
		o.Addresses, o.CurrentAddresses = map[string]string{"http": s.node.IP + ":80"}, nil // so that it reports events
		dial := o.Port.Dial
		o.Port.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := dial(ctx, fmt.Sprint(standInHost, ":", nodePort))
			if err == nil {
				ip := netip.MustParseAddrPort(address).Addr().As4()
				fmt.Fprintln(conn, standInID(int(binary.BigEndian.Uint16(ip[2:]))))
			}
			return conn, err
		}
	}
	s.node.Start()
	simulation.AwaitLeader(10 * time.Second)
	s.label = s.node.Cluster.NodeState().Cluster
	keys, err := nodeauth.StoredGossipKeys(s.node.File("identity"))
	if err != nil {
		t.Fatal(err)
	}
	block, err := aes.NewCipher(keys[0])
	if err == nil {
		s.cipher, err = cipher.NewGCMWithRandomNonce(block)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// serve responds to one call. The connection is not kept, so that the node's memory is that of an edge.
func (s *standIns) serve(conn net.Conn) {
	defer conn.Close()
	in := bufio.NewReader(conn)
	id, _ := in.ReadString('\n')
	id = strings.TrimSpace(id)
	if greeting, _ := in.ReadString('\n'); !strings.Contains(greeting, nodeauth.ProtocolPeer) {
		return
	}
	fmt.Fprintf(conn, "ok %s edge\n", id)
	request, err := http.ReadRequest(in)
	if err != nil {
		return
	}
	question, _ := io.ReadAll(request.Body)
	answer := []byte(`{"done":true}`)
	if asked := (stats.Request{}); request.URL.Path == "/node/stats" && json.Unmarshal(question, &asked) == nil {
		report := stats.Report{Nodes: map[string]stats.NodeReport{id: {}}}
		for _, node := range asked.Nodes {
			report.Nodes[node] = stats.NodeReport{}
		}
		answer, _ = json.Marshal(report)
	}
	s.mu.Lock()
	s.calls[request.URL.Path]++
	s.mu.Unlock()
	fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(answer), answer)
}

func (s *standIns) called(path string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls[path]
}

// send sends one of memberlist's messages.
func (s *standIns) send(message []byte) {
	to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(s.node.IP), nodePort))
	const labelMark, encryption = 244, 1
	header := slices.Concat([]byte{labelMark}, short(s.label), []byte{encryption})
	if _, err := s.packets.WriteTo(s.cipher.Seal(header, nil, message, []byte(s.label)), to); err != nil {
		s.t.Error(err)
	}
}

// short encodes a text as gossip does, and packed as MessagePack does.
func short(text string) []byte { return append([]byte{byte(len(text))}, text...) }

func packed(texts ...string) (b []byte) {
	for _, text := range texts {
		b = append(binary.BigEndian.AppendUint16(append(b, 0xda), uint16(len(text))), text...)
	}
	return b
}

// join adds members. Each one owns its facts and a number of instances, of which a hundred share a route.
func (s *standIns) join(members, instances int) {
	const version, edge, alive = 1, 3, 4
	var changes [][]byte
	for range members {
		i := s.size
		id, name, ip := standInID(i), fmt.Sprint("edge-", i), standInIP(i)
		meta := slices.Concat([]byte{version}, short(id), short(name), []byte{edge}, short("0.0.1"), short(""), short(""))
		s.send(slices.Concat([]byte{alive, 0x86}, // a map with six entries
			packed("Node", id+"-1", "Addr", string(ip.AsSlice()), "Meta", string(meta), "Vsn", "\x01\x05\x02\x00\x00\x00"),
			packed("Incarnation"), []byte{1}, packed("Port"), []byte{0xcd, nodePort >> 8, nodePort & 0xff}))
		facts, _ := json.Marshal(cluster.NodeFacts{
			Name: name, Version: "0.0.1", Role: "edge", Address: fmt.Sprint(ip, ":", nodePort), Level: cluster.FeatureLevel,
			Addresses: map[string]string{"http": fmt.Sprint(ip, ":80")}, MaxStoreSize: 1 << 30,
		})
		ops := []ephemeral.Op{{Key: kv.Key("gateway/nodes/" + id), Value: facts}}
		for j := range instances {
			ops = append(ops, standInInstance(i, j))
		}
		changes = append(changes, s.change(i, ops...))
		if s.size++; s.size%500 == 0 { // the queues hold 1,024 packets
			<-time.After(time.Millisecond)
		}
	}
	<-time.After(time.Millisecond)
	s.apply(changes...)
}

func standInInstance(owner, j int) ephemeral.Op {
	route := fmt.Sprintf("shop-%d-%d", owner/100, j)
	return ephemeral.Op{
		Key:   kv.Key(fmt.Sprintf("gateway/instances/%s/i-%d", route, owner)),
		Value: fmt.Appendf(nil, `{"path":"/%s/{**rest}","address":"http://10.9.%d.%d:%d"}`, route, owner>>8, owner&0xff, 1000+j),
	}
}

// change returns the next change of a stand-in's keys.
func (s *standIns) change(i int, ops ...ephemeral.Op) []byte {
	owner := kv.OwnerID(standInID(i))
	mark, _ := s.node.Store.OwnerMark(owner)
	for j := range ops {
		ops[j].Seq = mark.Seq + uint64(j) + 1
	}
	return ephemeral.AppendChange(nil, ephemeral.Change{Owner: owner, Incarnation: 1, From: mark.Seq, Seq: mark.Seq + uint64(len(ops)), Ops: ops})
}

func (s *standIns) apply(changes ...[]byte) {
	if _, _, err := s.node.Store.ApplyOwned(changes); err != nil {
		s.t.Fatal(err)
	}
}

// report makes all stand-ins report that they serve the node's table, at the pace of a large cluster.
func (s *standIns) report() {
	const userMessage, digest, version, perMillisecond = 8, 1, 2, 20
	table := s.node.Gateway.Table()
	for i := range s.size {
		b := bytes.NewBuffer(slices.Concat([]byte{userMessage, digest, version}, short(standInID(i)), short("1")))
		for _, field := range []any{uint64(0), table.Rev().Rev, table.Rev().Epoch, table.Rev().Rev, short("o:" + table.OperatorHash()), [3]byte{}} {
			_ = binary.Write(b, binary.BigEndian, field) // a Buffer doesn't fail
		}
		if s.send(b.Bytes()); i%perMillisecond == 0 {
			<-time.After(time.Millisecond)
		}
	}
}
