package exchange

// Slot holds a value of a step for each exchange, for example from Request until Response. Declare it as a variable,
// and don't copy it. The zero Slot is ready for use.
type Slot[T any] struct {
	id byte // its address identifies the Slot
}

type slotValue struct {
	slot  *byte
	value any
}

// Set stores the value until the exchange finishes. It allocates nothing if the value is a pointer.
func (s *Slot[T]) Set(x *Exchange, value T) {
	for i := range x.slots {
		if x.slots[i].slot == &s.id {
			x.slots[i].value = value
			return
		}
	}
	x.slots = append(x.slots, slotValue{&s.id, value})
}

// Get returns the value, or the zero value if none was set for the exchange.
func (s *Slot[T]) Get(x *Exchange) (value T) {
	for i := range x.slots {
		if x.slots[i].slot == &s.id {
			value, _ = x.slots[i].value.(T) // it may be a nil interface
			break
		}
	}
	return value
}
