package drain

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"grapevine/agent/drain/floating"
	"grapevine/agent/listeners"
	"grapevine/internal/base/xslices"
)

// This file moves a floating address, such as keepalived's, to another host. keepalived removes the address when the node turns
// unready, which breaks all connections to it. So the node first delays new connections and lets the open ones end, and only then
// turns unready.

const (
	// finishTimeout and removalTimeout limit how long new connections wait: for the end of the open ones, and then for the
	// removal of the address.
	finishTimeout  = 5 * time.Second
	removalTimeout = 4 * time.Second
	// takeoverTimeout is the time in which another host must answer at a removed address.
	takeoverTimeout = 4 * time.Second
	// redirectTimeout is the further time in which redirected long polls get their responses.
	redirectTimeout = time.Second
	// maxAttempts limits how often the node delays new connections, only to find that the open ones don't end in time.
	maxAttempts = 3
)

// moveAddresses makes the node unready at a moment when its floating addresses have no connections. It returns when another host
// has taken them. mayCut lets it cut off the connections that don't end in time.
func (d *Drainer) moveAddresses(ctx context.Context, mayCut bool) error {
	addresses, err := floating.Addresses()
	if err != nil {
		return fmt.Errorf("the host's addresses can't be read: %w", err)
	}
	if d.n.Member != nil {
		addresses = xslices.Except(addresses, d.n.Member.Advertised().Address.Addr())
	}
	if len(addresses) == 0 {
		return nil
	}
	polls, stop := d.n.Gateway.WatchLongPolls()
	defer stop()
	for attempt := 1; ctx.Err() == nil; attempt++ {
		d.awaits("the floating address %s to move", addresses)
		d.n.Proxy.GiveNotice(ctx, listeners.MinNotice)
		began := time.Now()
		finish := func(ctx context.Context) bool {
			isFree := d.awaitFree(ctx, addresses, finishTimeout)
			// A redirected GET runs twice, so the first attempt lets all requests finish.
			if !isFree && attempt > 1 && ctx.Err() == nil && d.n.Proxy.Redirect(polls, addresses) > 0 {
				isFree = d.awaitFree(ctx, addresses, redirectTimeout)
			}
			return isFree || mayCut && d.noteCut(ctx, addresses)
		}
		if d.release(ctx, addresses, finish) {
			return d.checkTakeover(ctx, addresses)
		}
		if attempt == maxAttempts {
			return fmt.Errorf("writes or downloads that take more than %s keep arriving at the floating address %s; --accept %s cuts them off",
				finishTimeout, addresses, longRequests)
		}
		d.awaits("long requests at the floating address %s; --accept %s cuts them off", addresses, longRequests)
		d.awaitEarlier(ctx, addresses, began)
	}
	return ctx.Err()
}

// awaitFree waits up to limit until the addresses have no connections, and reports whether that is so.
func (d *Drainer) awaitFree(ctx context.Context, addresses []netip.Addr, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return d.n.Proxy.AwaitReceived(ctx, time.Now().Add(limit), addresses)
}

// noteCut tells the operator that the connections to the addresses will break. It returns false if ctx is done.
func (d *Drainer) noteCut(ctx context.Context, addresses []netip.Addr) bool {
	if ctx.Err() != nil {
		return false
	}
	sending, _ := d.n.Proxy.Sending(addresses) // state reports the error
	d.note("%d connections to the floating address %s were cut off", d.n.Proxy.Open(time.Now(), addresses)+len(sending), addresses)
	return true
}

// awaitEarlier waits for the end of the connections that have made an attempt fail, while new ones are served. They
// were accepted before the attempt began, but may have sent their requests during it.
func (d *Drainer) awaitEarlier(ctx context.Context, addresses []netip.Addr, began time.Time) {
	var dismissing sync.WaitGroup
	defer dismissing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dismissing.Go(func() { d.n.Proxy.DismissEarlier(ctx, began.Add(finishTimeout)) })
	d.n.Proxy.AwaitReceived(ctx, began, addresses)
}

// release is one attempt of moveAddresses. It delays new connections, ends the open ones, makes the node unready, and waits until
// the addresses are removed. finish waits for the connections. If it returns false, so does release, and the node stays ready.
func (d *Drainer) release(ctx context.Context, addresses []netip.Addr, finish func(context.Context) bool) bool {
	endDelay, err := d.n.Proxy.Delay(addresses)
	defer endDelay()
	if err != nil {
		d.note("new connections could not be delayed while the floating address moved: %v", err)
	}
	var dismissing sync.WaitGroup
	defer dismissing.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	dismissing.Go(func() { d.n.Proxy.Dismiss(ctx, 0) })

	if !finish(ctx) {
		return false
	}
	d.unready.Store(true)
	awaitRemoval(ctx, addresses, removalTimeout)
	return true
}

// awaitRemoval waits up to limit until the host no longer has the addresses. It returns those that it has lost.
func awaitRemoval(ctx context.Context, addresses []netip.Addr, limit time.Duration) (removed []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return floating.AwaitRemoval(ctx, addresses)
}

// checkTakeover returns an error if the host has lost an address that no other host has taken.
func (d *Drainer) checkTakeover(ctx context.Context, addresses []netip.Addr) error {
	removed := awaitRemoval(ctx, addresses, 0)
	if len(removed) == 0 { // keepalived may check rarely; wait for it, now without delaying clients
		removed = awaitRemoval(ctx, addresses, max(d.n.Grace, minGrace))
	}
	d.report(func(p *progress) { p.removed = removed })
	for _, ip := range addresses {
		if !slices.Contains(removed, ip) {
			d.note("the address %s has stayed on this host; if it is a floating address, its check doesn't follow the node's readiness", ip)
		} else if !d.isTaken(ctx, ip) {
			return fmt.Errorf("no other host has taken the floating address %s; check keepalived on the other hosts", ip)
		}
	}
	return nil
}

// isTaken reports whether another host gets an address within takeoverTimeout. It both asks the other nodes and connects to the
// address, because each way can fail: the node that has the address may not answer, and this host may have no route to the
// address.
func (d *Drainer) isTaken(ctx context.Context, ip netip.Addr) bool {
	ctx, cancel := context.WithTimeout(ctx, takeoverTimeout)
	defer cancel()
	return d.until(ctx, func() bool {
		if slices.Contains(d.survey(ctx).floating, ip) {
			return true
		}
		dialer := net.Dialer{Timeout: recheck}
		conn, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(ip, d.n.Proxy.Port()).String())
		if err == nil {
			conn.Close()
		}
		return err == nil || errors.Is(err, syscall.ECONNREFUSED)
	})
}
