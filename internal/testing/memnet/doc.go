// Package memnet simulates a network in memory for tests: hosts that listen, dial and send packets, with
// configurable delays, bandwidth, losses, duplicates, partitions and crashes.
//
//	Network ── Host 10.0.0.1 ── Listen, Dial       net.Conn: ordered, reliable, delayed
//	        └─ Host 10.0.0.2 ── ListenPacket       net.PacketConn: lossy, in any order
//
// It leaves no goroutines running and works inside a testing/synctest bubble, because it only waits for channels and
// timers. Delays and losses of each link are derived from the network's seed, so that a run is reproducible as
// far as the order of its goroutines is.
//
// Streams behave like TCP. Data written during a partition arrives after Heal, without the backoff of real TCP.
// After one end is closed, the other gets EOF and then resets. Writes block when the reader is too far behind.
// Everything may be used concurrently.
package memnet
