package kind

// Queue is a priority queue for container/heap, which breaks ties in the same way as java.util.PriorityQueue.
type Queue[T any] struct {
	Items  []T
	Before func(a, b T) bool
}

// Len implements heap.Interface.
func (q *Queue[T]) Len() int { return len(q.Items) }

// Less implements heap.Interface.
func (q *Queue[T]) Less(i, j int) bool { return q.Before(q.Items[i], q.Items[j]) }

// Swap implements heap.Interface.
func (q *Queue[T]) Swap(i, j int) { q.Items[i], q.Items[j] = q.Items[j], q.Items[i] }

// Push implements heap.Interface.
func (q *Queue[T]) Push(x any) { q.Items = append(q.Items, x.(T)) }

// Pop implements heap.Interface.
func (q *Queue[T]) Pop() any {
	last := len(q.Items) - 1
	x := q.Items[last]
	q.Items = q.Items[:last]
	return x
}
