//go:build processes

package exactlyonce

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
)

// maxViolations limits the violations that a test reports per topic.
const maxViolations = 20

// numbers checks that each partition of a topic holds consecutive numbers starting at 0.
type numbers struct {
	mu       sync.Mutex
	next     map[int32]int64 // next expected number, by partition
	problems []string
}

// observe checks the next record of a partition.
func (n *numbers) observe(partition int32, offset int64, value string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.next == nil {
		n.next = map[int32]int64{}
	}
	want := n.next[partition]
	switch got, err := strconv.ParseInt(value, 10, 64); {
	case err != nil:
		n.found("offset %d of partition %d has %q, which is not a number", offset, partition, value)
	case got < want:
		n.found("offset %d of partition %d has %d again", offset, partition, got)
	case got > want:
		n.found("offset %d of partition %d has %d, and %d to %d are missing before it", offset, partition, got, want, got-1)
		fallthrough
	default:
		n.next[partition] = got + 1
	}
}

func (n *numbers) found(format string, args ...any) {
	if len(n.problems) < maxViolations {
		n.problems = append(n.problems, fmt.Sprintf(format, args...))
	}
}

// upTo returns the next number expected in a partition, which is the count of numbers if none is missing.
func (n *numbers) upTo(partition int32) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.next[partition]
}

// violations returns the violations found so far.
func (n *numbers) violations() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.problems)
}

func TestNumbers(t *testing.T) {
	for _, c := range []struct {
		name     string
		values   []string
		problems []string
		upTo     int64
	}{
		{"consecutive", []string{"0", "1", "2"}, nil, 3},
		{"duplicate", []string{"0", "1", "0", "2"}, []string{"offset 2 of partition 0 has 0 again"}, 3},
		{"gap", []string{"0", "3", "4"}, []string{"offset 1 of partition 0 has 3, and 1 to 2 are missing before it"}, 5},
		{"out of order", []string{"0", "2", "1"}, []string{"offset 1 of partition 0 has 2, and 1 to 1 are missing before it",
			"offset 2 of partition 0 has 1 again"}, 3},
		{"not a number", []string{"0", "x", "1"}, []string{`offset 1 of partition 0 has "x", which is not a number`}, 2},
	} {
		var n numbers
		for offset, value := range c.values {
			n.observe(0, int64(offset), value)
		}
		if got := n.violations(); !slices.Equal(got, c.problems) || n.upTo(0) != c.upTo {
			t.Errorf("%s: %q up to %d, want %q up to %d", c.name, got, n.upTo(0), c.problems, c.upTo)
		}
	}
}
