package memnet

import (
	"math"
	"time"
)

const (
	// segmentBytes is the largest payload of a TCP segment on Ethernet.
	segmentBytes = 1448
	// headerBytes is the size of the Ethernet, IP and TCP headers of a segment. It is also used for packets.
	headerBytes = 66
	// maxQueueDelay is the length of a bottleneck's queue.
	maxQueueDelay = 200 * time.Millisecond
	// burstTime is how long a stream may use a bottleneck before it is the next stream's turn. A shorter time would
	// need more timers.
	burstTime = 40 * time.Millisecond
)

// bottleneck is a queue that is emptied at a fixed rate.
type bottleneck struct {
	bitsPerSecond int
	idle          time.Time // when the queue is empty
	packetsIdle   time.Time // when it would be empty without streams
}

// duration returns the time to transmit a payload with its headers.
func (b *bottleneck) duration(bytes int) time.Duration {
	bytes += headerBytes * (1 + (bytes-1)/segmentBytes)
	return time.Duration(bytes) * 8 * time.Second / time.Duration(b.bitsPerSecond)
}

// path has the bottlenecks between two hosts. Data passes all of them at the same time.
type path []*bottleneck

// burstBytes returns how much a stream may queue at once.
func (p path) burstBytes() int {
	bytes := math.MaxInt
	for _, b := range p {
		bytes = min(bytes, b.bitsPerSecond/8/int(time.Second/burstTime))
	}
	return max(bytes, segmentBytes)
}

// enqueue queues a payload, and returns when it has passed and when its sender may queue more. A single segment
// overtakes a long queue, because real streams would have slowed down to keep the queue short.
func (p path) enqueue(bytes int) (sent, next time.Time) {
	now := time.Now()
	sent, next = now, now
	for _, b := range p {
		b.idle = latest(b.idle, now).Add(b.duration(bytes))
		next = latest(next, b.idle)
		sent = latest(sent, earliest(b.idle, now.Add(maxQueueDelay+b.duration(bytes))))
	}
	if bytes > segmentBytes {
		return next, next
	}
	return sent, next
}

// enqueuePacket queues a packet, and returns when it has passed. ok is false if the packet is lost.
func (p path) enqueuePacket(bytes int) (sent time.Time, ok bool) {
	now := time.Now()
	for _, b := range p {
		if b.packetsIdle.Sub(now) > maxQueueDelay {
			return time.Time{}, false
		}
	}
	for _, b := range p {
		b.packetsIdle = latest(b.packetsIdle, now).Add(b.duration(bytes))
	}
	sent, _ = p.enqueue(bytes)
	return sent, true
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
