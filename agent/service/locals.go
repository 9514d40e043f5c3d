package service

import "grapevine/kv"

// Locals sets local values that must take effect even if the disk fails or hangs. The store writes them when it can.
type Locals struct{ *kv.Store }

// SetLocal doesn't wait for the disk, so the caller may hold a lock. AwaitLocals tells whether the value is stored.
func (l Locals) SetLocal(name string, value []byte) error {
	return l.SetLocalsAhead(map[string][]byte{name: append([]byte{}, value...)})
}

// DeleteLocal doesn't wait for the disk either.
func (l Locals) DeleteLocal(name string) error {
	return l.SetLocalsAhead(map[string][]byte{name: nil})
}

// SetLocals waits for the disk, unless that hangs. The values stay in memory after an error of the disk.
func (l Locals) SetLocals(values map[string][]byte) error {
	if err := l.SetLocalsAhead(values); err != nil {
		return err
	}
	return l.AwaitLocals()
}
