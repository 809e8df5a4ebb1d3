package streams

// queue emulates java.util.PriorityQueue with container/heap, including the way that Java breaks ties.
type queue[T any] struct {
	items []T
	load  func(T) float64
}

// Len implements heap.Interface.
func (q *queue[T]) Len() int { return len(q.items) }

// Less implements heap.Interface.
func (q *queue[T]) Less(i, j int) bool { return q.load(q.items[i]) < q.load(q.items[j]) }

// Swap implements heap.Interface.
func (q *queue[T]) Swap(i, j int) { q.items[i], q.items[j] = q.items[j], q.items[i] }

// Push implements heap.Interface.
func (q *queue[T]) Push(x any) { q.items = append(q.items, x.(T)) }

// Pop implements heap.Interface.
func (q *queue[T]) Pop() any {
	last := len(q.items) - 1
	x := q.items[last]
	q.items = q.items[:last]
	return x
}
