package kind

import "github.com/twmb/franz-go/pkg/kbin"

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

// FoldEpoch applies the assignment epoch record or its tombstone.
func (t *Target[T]) FoldEpoch(value []byte) error {
	if value == nil {
		t.Epoch, t.ComputedMs, t.Recorded = -1, 0, false
		return nil
	}
	epoch, ms, err := ReadEpochValue(value)
	if err == nil {
		t.Epoch, t.ComputedMs, t.Recorded = epoch, ms, true
	}
	return err
}

// FoldMember applies one member's target assignment record or its tombstone. read decodes the fields of the value.
func (t *Target[T]) FoldMember(id string, value []byte, read func(*kbin.Reader) T) error {
	v, err := ReadValue(value, read)
	if value == nil {
		t.Of.Delete(id)
	} else if err == nil {
		t.Of.Set(id, v)
	}
	return err
}

// IsDeleted reports whether all records of the target assignment have been deleted.
func (t *Target[T]) IsDeleted() bool { return !t.Recorded && t.Of.Len() == 0 }
