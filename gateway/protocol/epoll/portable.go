//go:build !linux || portable

// Package epoll waits for data on many sockets with one goroutine.
package epoll

import (
	"errors"
	"syscall"
)

// Set can't be created without Linux.
type Set[T any] struct{}

// New always fails.
func New[T any](func(T)) (*Set[T], error) { return nil, errors.ErrUnsupported }

// Add always fails.
func (*Set[T]) Add(syscall.RawConn, T) error { return errors.ErrUnsupported }

// Remove does nothing.
func (*Set[T]) Remove(syscall.RawConn) {}

// Close does nothing.
func (*Set[T]) Close() {}
