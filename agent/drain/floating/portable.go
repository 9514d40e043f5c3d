//go:build !linux || portable

package floating

import (
	"context"
	"errors"
	"net/netip"
	"os"
)

// Addresses returns none.
func Addresses() ([]netip.Addr, error) { return nil, nil }

// AwaitRemoval returns none.
func AwaitRemoval(context.Context, []netip.Addr) []netip.Addr { return nil }

// Delay is not supported.
func Delay([]*os.File, []netip.Addr) (end func(), err error) { return func() {}, errors.ErrUnsupported }
