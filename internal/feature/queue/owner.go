package queue

import (
	"sync"
	"sync/atomic"
	"time"
)

// owner has the ledgers of the queues whose tickets other nodes send to this one. It keeps nothing for a queue without
// tickets.
type owner struct {
	sent *atomic.Uint64

	// mu guards the fields below, and all fields of books, accounts and loans.
	mu       sync.Mutex
	views    []pastView // the current view is last; earlier ones are kept for settle
	books    map[string]*book
	accounts map[string]*account // by session
}

type pastView struct {
	view  *View // nil before the first one
	until time.Time
}

// book is the ledger of one queue.
type book struct {
	ledger
	name  string
	loans int
	timer *time.Timer // ends the pause of a new owner; may be nil
}

func (o *owner) init(sent *atomic.Uint64) {
	o.sent, o.views, o.books, o.accounts = sent, []pastView{{}}, map[string]*book{}, map[string]*account{}
}

func (o *owner) setView(v *View) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.views[len(o.views)-1].until = time.Now()
	for time.Since(o.views[0].until) > settle {
		o.views = o.views[1:]
	}
	o.views = append(o.views, pastView{view: v})
	for _, b := range o.books {
		o.review(b)
	}
}

// review pauses a book unless this node has been its owner for settle. o.mu is held.
func (o *owner) review(b *book) {
	b.stopTimer()
	b.paused = false
	for i := len(o.views) - 1; i >= 0 && !b.paused; i-- {
		past := o.views[i]
		left := settle - time.Since(past.until)
		switch {
		case past.view != nil && past.view.ownerOf(b.name).ID == past.view.Self:
		case past.until.IsZero():
			b.paused = true
		case left > 0:
			b.paused = true
			b.timer = time.AfterFunc(left, func() {
				o.mu.Lock()
				defer o.mu.Unlock()
				if o.books[b.name] == b {
					o.review(b)
				}
			})
		}
	}
	b.dispatch()
}

func (b *book) stopTimer() {
	if b.timer != nil {
		b.timer.Stop()
		b.timer = nil
	}
}

// takeBook returns the book of a queue for one more loan, and putBook takes it back. o.mu is held.
func (o *owner) takeBook(name string) *book {
	b := o.books[name]
	if b == nil {
		b = &book{name: name}
		o.books[name] = b
		o.review(b)
	}
	b.loans++
	return b
}

func (o *owner) putBook(b *book) {
	b.loans--
	if b.loans == 0 {
		b.stopTimer()
		delete(o.books, b.name)
	}
}

// close forgets all accounts, and stops their timers.
func (o *owner) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, a := range o.accounts {
		a.drop()
	}
}
