package http1

import "time"

// workerWait is how long a goroutine waits for a new connection after its last one has ended or was parked.
const workerWait = time.Second

// workers passes the connections of a listener to goroutines that have served another one before. A new goroutine must
// grow its stack first, which takes a tenth of the CPU time of a connection with one request. Closing the channel ends
// the waiting goroutines.
type workers chan *conn

// serve serves c in a waiting goroutine, or else in a new one.
func (w workers) serve(c *conn) {
	select {
	case w <- c:
	default:
		go w.run(c)
	}
}

func (w workers) run(c *conn) {
	memory := c.s.limits().Budget.Guard()
	c.s.serveConn(c, beginConn)
	timer := time.NewTimer(workerWait)
	for memory.KeepsWorkers() {
		select {
		case c, open := <-w:
			timer.Stop()
			if !open {
				return
			}
			c.s.serveConn(c, beginConn)
			timer.Reset(workerWait)
		case <-timer.C:
			return
		}
	}
}
