package protocols_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/badhttp"
	"grapevine/internal/testing/exempt"
	"grapevine/internal/testing/testseed"
)

var (
	chainExemptions exempt.Set

	exemptNoResponse     = chainExemptions.Add("no response", "the client had left before the response")
	exemptCutResponse    = chainExemptions.Add("cut response", "the client had left during the response")
	exemptInvalidEscape  = chainExemptions.Add("invalid escape", "net/http refuses the target, which doesn't affect framing")
	exemptTrailerName    = chainExemptions.Add("trailer name", "net/http refuses the announced trailer, which doesn't affect framing")
	exemptAbortedRequest = chainExemptions.Add("aborted request", "the client has left or has its response, so the nodes may have stopped at different places")
)

// chain is two nodes in sequence, in front of a backend that checks requests (the checker).
type chain struct {
	first, second *node
	checker       *recorder
}

func startChain(t testing.TB, checker *recorder, backend string) *chain {
	t.Helper()
	c := &chain{checker: checker}
	c.second = startNode(t, backend)
	c.first = startNode(t, "http://"+c.second.address)
	return c
}

// send sends a stream in pieces and closes the sending side of the connection. It returns everything that came
// back, and the requests that the first node received on the connection.
func (c *chain) send(t testing.TB, s stream, piece int) (answer []byte, seen []message) {
	t.Helper()
	conn, err := net.Dial("tcp", c.first.address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(3 * gatewaytest.WaitTimeout))
	from := conn.LocalAddr().(*net.TCPAddr).AddrPort()
	before := len(c.first.from(from)) // an earlier connection may have had this port
	answered, written := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(written)
		if write(conn, s.raw[:s.held], piece) {
			<-answered
			write(conn, s.raw[s.held:], piece)
		}
		conn.(*net.TCPConn).CloseWrite()
	}()
	in := bufio.NewReader(conn)
	if s.held > 0 {
		_, _ = in.Peek(1) // ReadAll reports the error
	}
	close(answered)
	answer, err = io.ReadAll(in)
	if os.IsTimeout(err) {
		t.Errorf("%.1000q: the connection stays open after %.1000q", s.raw, answer)
	}
	<-written
	c.first.unfinished.Wait(t, conn)
	return answer, c.first.from(from)[before:]
}

// write returns false if the server has closed the connection.
func write(conn net.Conn, raw []byte, piece int) bool {
	for len(raw) > 0 {
		n := min(piece, len(raw))
		if _, err := conn.Write(raw[:n]); err != nil {
			return false
		}
		raw = raw[n:]
	}
	return true
}

// check compares the responses on a connection with the requests that the first node received there: one
// response for each request, in the same order, and at most one refusal after them.
func (c *chain) check(t testing.TB, raw, answer []byte, seen []message) {
	t.Helper()
	in := bufio.NewReader(bytes.NewReader(answer))
	fail := func(format string, args ...any) {
		t.Helper()
		t.Errorf("%s\n sent %.1000q\n got %.1000q\n seen %v", fmt.Sprintf(format, args...), raw, answer, seen)
	}
	sent := bufio.NewReader(bytes.NewReader(raw))
	for _, m := range seen {
		if sent != nil {
			difference, further := compareWithStd(sent, m)
			if difference != "" {
				fail("%s: net/http parses this request differently: %s", m.id, difference)
			}
			if !further {
				sent = nil
			}
		}
		if exemptNoResponse.If(m.status == 0) {
			return
		}
		response, body, err := readFinal(in, m.method)
		if exemptCutResponse.If(err != nil && m.cut) {
			return
		}
		if err != nil {
			fail("answer to %s: %v", m.id, err)
			return
		}
		if got := response.Header.Get("X-Correlation-Id"); got != m.id || response.StatusCode != m.status {
			fail("response to %s has status %d and id %s", m.id, response.StatusCode, got)
		}
		if m.forwarded && m.whole && response.StatusCode != 200 {
			fail("%s got status %d", m.id, response.StatusCode)
		}
		if m.forwarded && response.StatusCode == 200 && m.method != "HEAD" && !strings.Contains(strings.ToLower(body), "x-correlation-id: "+m.id+"\r\n") {
			fail("response to %s describes another request", m.id)
		}
	}
	if response, _, err := readFinal(in, "GET"); err == nil && (response.StatusCode < 400 || !response.Close) {
		fail("response without a request: %s", response.Status)
	}
	if rest, _ := io.ReadAll(in); len(rest) > 0 {
		fail("unexpected data after the last response: %q", rest)
	}
}

// compareWithStd parses the client's next request with net/http and returns the difference to the node's result.
// further is false if net/http refuses the request for a reason other than framing, because the next request
// can't be found then.
func compareWithStd(sent *bufio.Reader, m message) (difference string, further bool) {
	if next, _ := sent.Peek(2); string(next) == "\r\n" {
		_, _ = sent.Discard(2)
	}
	r, err := http.ReadRequest(sent)
	switch {
	case err != nil && (exemptInvalidEscape.If(strings.Contains(err.Error(), "invalid URL escape")) || exemptTrailerName.If(strings.Contains(err.Error(), "bad trailer key"))):
		return "", false
	case err != nil:
		return err.Error(), false
	}
	body, err := io.ReadAll(r.Body)
	if r.Method != m.method || m.whole && (err != nil || string(body) != m.body) || !strings.HasPrefix(string(body), m.body) {
		return fmt.Sprintf("%s %s %.200q, %v", r.Method, r.RequestURI, body, err), false
	}
	return "", err == nil
}

// readFinal reads a response and skips informational ones.
func readFinal(in *bufio.Reader, method string) (*http.Response, string, error) {
	for {
		response, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			return nil, "", err
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode >= 200 {
			return response, string(body), err
		}
	}
}

// marks are the unique strings that clients put into their requests.
type marks struct{ given sync.Map }

var looksMarked = regexp.MustCompile(`m[0-9a-f]{8}m`)

func (m *marks) give(r *rand.Rand) string {
	mark := fmt.Sprintf("m%08xm", r.Uint32())
	m.given.Store(mark, true)
	return mark
}

// check fails the test if a response contains another client's mark.
func (m *marks) check(t testing.TB, answer []byte, mark string) {
	t.Helper()
	for _, found := range looksMarked.FindAllString(string(answer), -1) {
		if _, given := m.given.Load(found); given && found != mark {
			t.Errorf("a response to %s contains the mark %s: %.2000q", mark, found, answer)
			return
		}
	}
}

// agree compares what the nodes and the backend received, after all exchanges have ended.
func (c *chain) agree(t *testing.T) {
	t.Helper()
	c.first.stop()
	c.second.stop()
	whole := 0
	for id, ms := range c.first.byID {
		if ms[0].forwarded && ms[0].whole {
			whole++
		}
		if difference := c.difference(id); difference != "" {
			t.Error(difference)
		}
	}
	for id, ms := range c.second.byID {
		if len(c.first.byID[id]) == 0 {
			t.Errorf("only the second node saw %v", ms)
		}
	}
	c.checker.mu.Lock() // the backend may still be reading an aborted request
	received := maps.Clone(c.checker.byID)
	c.checker.mu.Unlock()
	for id, ms := range received {
		if len(c.second.byID[id]) == 0 {
			t.Errorf("only the backend saw %v", ms)
		}
	}
	t.Logf("%d requests, %d complete and forwarded; %d streams ended with a refusal", len(c.first.byID), whole, len(c.first.faults))
	if whole == 0 {
		t.Error("no request was forwarded, so the test proves nothing")
	}
}

// difference describes how the requests with this id differ behind the first node. It is empty if they agree.
func (c *chain) difference(id string) string {
	first, _ := c.first.byCorrelationID(id)
	second, refused := c.second.byCorrelationID(id)
	last, faults := c.checker.byCorrelationID(id)
	tell := func(what string) string {
		return fmt.Sprintf("%s: the first node saw %v\n the second %v\n the backend %v", what, first, second, last)
	}
	switch m := first[0]; {
	case len(refused)+len(faults) > 0:
		return tell(fmt.Sprintf("the forwarded request is invalid: the second node refused %v, the backend %v", refused, faults))
	case len(first) > 1 || len(second) > 1 || len(last) > 1:
		return tell("seen more than once")
	case !m.forwarded && len(second)+len(last) > 0:
		return tell("received, although the first node did not forward it")
	case !m.forwarded:
		return ""
	case exemptAbortedRequest.If(m.status == 0 || (len(last) > 0 && last[0].early)):
		if len(last) > 0 && !last[0].beginsLike(m) {
			return tell("differs from the request that was aborted")
		}
	case m.whole && (len(last) == 0 || !last[0].same(m)):
		return tell("not the same")
	case !m.whole && (len(second) > 0 && second[0].whole || len(last) > 0 && last[0].whole):
		return tell("an incomplete request looks complete")
	}
	return ""
}

// clients is the number of concurrent streams. They share the connections between the nodes.
const clients = 8

// Two nodes in sequence and the backend always agree on where a request ends. Each request that the first node
// accepts reaches the backend once and unchanged, and every client gets the responses to its own requests.
func TestChainAgrees(t *testing.T) {
	chainExemptions.Report(t)
	t.Parallel()
	streams, pieces := 150, []int{1 << 20, 7}
	seed := testseed.First(t)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		streams, pieces = 5000, append(pieces, 1)
	}
	t.Logf("seed %d", seed)
	for name, start := range map[string]func(testing.TB) (*recorder, string){"raw backend": startRawChecker, "net/http backend": startStdChecker} {
		t.Run(name, func(t *testing.T) {
			checker, backend := start(t)
			c := startChain(t, checker, backend)
			jobs := make(chan func(), clients)
			var working sync.WaitGroup
			for range clients {
				working.Go(func() {
					for job := range jobs {
						job()
					}
				})
			}
			var given marks
			r := rand.New(rand.NewPCG(seed, 1<<32))
			play := func(s stream, mark string, piece int) {
				jobs <- func() {
					answer, seen := c.send(t, s, piece)
					c.check(t, s.raw, answer, seen)
					given.check(t, answer, mark)
				}
			}
			for _, row := range badhttp.Requests() {
				for _, piece := range pieces {
					if len(row.Raw)/piece > 2000 {
						continue
					}
					mark := given.give(r)
					raw := row.Raw + "GET /behind-" + mark + " HTTP/1.1\r\n" + badhttp.Host + "\r\n"
					play(stream{raw: []byte(strings.ReplaceAll(raw, "a.example", mark+".example"))}, mark, piece)
				}
			}
			for i := range heldStreams("") {
				mark := given.give(r)
				play(heldStreams(mark)[i], mark, 1<<20)
			}
			play(stream{raw: []byte("GET /old HTTP/1.0\r\n\r\n")}, "", 1<<20)
			for i := range streams {
				r := rand.New(rand.NewPCG(seed, uint64(i)))
				mark := given.give(r)
				play(stream{raw: wildStream(r, mark)}, mark, pickPiece(r))
			}
			close(jobs)
			working.Wait()
			c.agree(t)
		})
	}
}

func pickPiece(r *rand.Rand) int {
	if r.IntN(3) > 0 {
		return 1 << 20
	}
	return 1 + r.IntN(100)
}

// The backend receives exactly the requests that the first node accepted, whatever a client sends.
func FuzzChain(f *testing.F) {
	for _, row := range badhttp.Requests() {
		if len(row.Raw) < 500 {
			f.Add([]byte(row.Raw+"GET /behind HTTP/1.1\r\n"+badhttp.Host+"\r\n"), uint16(1000))
		}
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		f.Add(bytes.ReplaceAll(wildStream(r, "mark"), []byte(respondEarly), nil), uint16(r.IntN(100)))
	}
	checker, backend := startRawChecker(f)
	c := startChain(f, checker, backend)
	f.Fuzz(func(t *testing.T, raw []byte, piece uint16) {
		lower := bytes.ToLower(raw)
		if len(raw) > 4<<10 || bytes.Contains(lower, []byte("correlation")) || bytes.Contains(lower, []byte("hasty")) {
			return // this test uses these header names to identify messages and to delay the body
		}
		answer, seen := c.send(t, stream{raw: raw}, int(piece)+1)
		c.check(t, raw, answer, seen)
		for _, m := range seen {
			if difference := c.difference(m.id); difference != "" {
				t.Fatalf("%q: %s", raw, difference)
			}
		}
	})
}
