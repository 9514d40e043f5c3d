package eventloop

import "slices"

// queue is a first-in, first-out list.
type queue[T any] struct {
	items []T
	first int
}

func (q *queue[T]) len() int { return len(q.items) - q.first }

func (q *queue[T]) push(item T) { q.items = append(q.items, item) }

func (q *queue[T]) pop() T {
	item := q.items[q.first]
	if q.first++; q.first >= 4*q.len() { // moving the rest costs little now
		q.items, q.first = slices.Delete(q.items, 0, q.first), 0
	}
	return item
}
