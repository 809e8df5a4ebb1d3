package kind

// Target is a group's target assignment as recorded in the log.
type Target[T any] struct {
	Epoch      int32   // group epoch for which the assignment was computed
	ComputedMs int64   // wall clock time of the computation; 0 if unknown
	Recorded   bool    // whether the epoch record exists
	Of         Tree[T] // assignment by member ID
}

// NewTarget returns the target assignment of a group that no member has joined yet.
func NewTarget[T any]() Target[T] { return Target[T]{Epoch: 1, Of: NewTree[T]()} }

// Copied returns a modifiable copy in constant time.
func (t Target[T]) Copied() Target[T] {
	t.Of = t.Of.Copied()
	return t
}

// FoldEpoch applies the assignment epoch record.
func (t *Target[T]) FoldEpoch(value []byte) error {
	epoch, ms, err := ReadEpochValue(value)
	if err != nil {
		return err
	}
	t.Epoch, t.ComputedMs, t.Recorded = epoch, ms, true
	return nil
}

// ClearEpoch applies the tombstone of the assignment epoch record.
func (t *Target[T]) ClearEpoch() { t.Epoch, t.ComputedMs, t.Recorded = -1, 0, false }

// FoldMember applies one member's target assignment record.
func (t *Target[T]) FoldMember(id string, value []byte, read func([]byte) (T, error)) error {
	v, err := read(value)
	if err != nil {
		return err
	}
	t.Of.Set(id, v)
	return nil
}

// IsDeleted reports whether all records of the target assignment have been deleted.
func (t *Target[T]) IsDeleted() bool { return !t.Recorded && t.Of.Len() == 0 }
