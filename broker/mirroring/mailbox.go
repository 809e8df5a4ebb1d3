package mirroring

// mailbox passes the latest value from one sender to a loop. A value that the loop has not received yet is replaced.
type mailbox[T any] chan T

func newMailbox[T any]() mailbox[T] { return make(chan T, 1) }

// put never blocks. It must not be called concurrently.
func (m mailbox[T]) put(value T) {
	select {
	case <-m:
	default:
	}
	m <- value
}
