package exchange

// A request waits if it is in a queue, or is held until a destination can be reached. See docs/design/backends.md#waiting.

// WaitLimit is a limit that counts waiting requests separately. Its methods are safe for concurrent use.
type WaitLimit interface {
	// BeginWait returns false if too many requests wait. Otherwise EndWait must follow.
	BeginWait() bool
	EndWait()
}

// BeginWait is called before the request waits. It returns false if it may not. Otherwise EndWait must follow.
func (x *Exchange) BeginWait() bool { return x.WaitLimit == nil || x.WaitLimit.BeginWait() }

// EndWait is called when a wait has ended, for any reason.
func (x *Exchange) EndWait() {
	if x.WaitLimit != nil {
		x.WaitLimit.EndWait()
	}
}
