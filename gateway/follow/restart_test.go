package follow_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/kv"
)

// instancesIn lists the instances in a view. Orphaned instances have a question mark.
func instancesIn(v kv.View) string {
	var all []string
	for e := range v.Under("gateway/instances/") {
		name := strings.TrimPrefix(string(e.Key), "gateway/instances/shop/")
		if e.Own.Orphaned {
			name += "?"
		}
		all = append(all, name)
	}
	return strings.Join(all, " ")
}

// An agent that has just restarted does not yet know all services that had announced themselves to it. Their
// instances stay visible until the services have had time to announce themselves again.
func TestKeepsInstancesWhileServicesComeBack(t *testing.T) {
	before := state("1.4", here, put("gateway/routes/a", "1.4", "1"), instance("1", 1, ""), instance("2", 2, ""), instance("3", 3, ""))
	after := state("1.5", here)
	for name, c := range map[string]struct {
		restarted string
		atOnce    string        // instances shown after the agent's first answer
		until     time.Duration // when those not announced again disappear; the agent sends an event each second
	}{
		"restarted just now":      {strings.Replace(after, `"reclaimMs":0`, `"reclaimMs":12000`, 1), "1? 2? 3?", 12 * time.Second},
		"no restart":              {after, "", 0},
		"a time that is too long": {strings.Replace(after, `"reclaimMs":0`, `"reclaimMs":9000000000000000000`, 1), "1? 2? 3?", time.Minute},
		"a negative time":         {strings.Replace(after, `"reclaimMs":0`, `"reclaimMs":-1`, 1), "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				more, connections := make(chan string), 0
				s := dialled(t, func(conn net.Conn) error {
					connections++
					text := before
					if connections > 1 {
						text = c.restarted
					}
					go speak(conn, text, connections > 1, more)
					return nil
				})
				<-time.After(time.Second) // the second stream has begun
				synctest.Wait()
				if got := instancesIn(s.View()); got != c.atOnce || s.View().Len() != 0 {
					t.Fatalf("after the restart the view has %q and %d other keys; want %q and none", got, s.View().Len(), c.atOnce)
				}
				more <- last("1.5", instance("1", 9, ""))
				if c.until > 0 {
					more <- last("1.5", gone("gateway/instances/shop/3"))
					synctest.Wait()
					if got := instancesIn(s.View()); got != "1 2?" {
						t.Errorf("after one instance was announced again and one was withdrawn, the view has %q", got)
					}
				}
				for second := time.Second; second < c.until-time.Second; second += time.Second {
					<-time.After(time.Second)
					more <- ": alive\n\n"
				}
				synctest.Wait()
				if got := instancesIn(s.View()); c.until > 0 && got != "1 2?" {
					t.Errorf("before the reclaim time is over, the view has %q", got)
				}
				<-time.After(2 * time.Second)
				more <- ": alive\n\n"
				synctest.Wait()
				if got := instancesIn(s.View()); got != "1" {
					t.Errorf("at the end the view has %q", got)
				}
				s.stop()
			})
		})
	}
}

// speak responds to a request with a stream that begins with text. If stays is set, the stream stays open, and
// texts from more follow.
func speak(conn net.Conn, text string, stays bool, more <-chan string) {
	defer conn.Close()
	if _, err := http.ReadRequest(bufio.NewReader(conn)); err != nil {
		return
	}
	fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nConnection: close\r\n\r\n%s", text)
	if !stays {
		return
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		conn.Read(make([]byte, 1)) // returns when the client closes: it sends nothing more
	}()
	for {
		select {
		case text := <-more:
			fmt.Fprint(conn, text)
		case <-closed:
			return
		}
	}
}
