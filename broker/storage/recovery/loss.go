package recovery

import (
	"fmt"

	"kvorum/internal/kafka"
)

// Loaded describes a log whose end has been found, and what it is known to have had.
type Loaded struct {
	// End is the log end offset, and ActiveBase is the base offset of the last segment. HasSegmentFile is false if that segment has no file.
	End, ActiveBase kafka.Offset
	HasSegmentFile  bool
	// Gap is the offset from which the log is known to be incomplete, or kafka.NoOffset.
	Gap kafka.Offset

	// RecoveryPoint and HighWatermark come from the checkpoints, Listed from the manifest, and HadSegments from the log directory's journal. The log has
	// reached each of them. A power loss can remove a first segment that was never flushed, which then counts as a loss too.
	RecoveryPoint, HighWatermark kafka.Offset
	Listed                       []kafka.Offset
	HadSegments                  bool
}

// Loss describes the evidence that the log has lost records. It returns "" if there is none.
func (l Loaded) Loss() string {
	switch reached, last := max(l.RecoveryPoint, l.HighWatermark), len(l.Listed)-1; {
	case l.Gap != kafka.NoOffset:
		return fmt.Sprintf("the log is incomplete from offset %d", l.Gap)
	case l.End < reached:
		return fmt.Sprintf("the log ends at offset %d, but it had reached at least offset %d", l.End, reached)
	case last >= 0 && l.Listed[last] > l.ActiveBase:
		return fmt.Sprintf("segment %020d.log is missing", l.Listed[last])
	case l.HadSegments && !l.HasSegmentFile:
		return "the partition directory has no segments"
	}
	return ""
}

// LossBeforeStart is like Loaded.Loss for a log that ends before its start offset. proven is the offset below which the stored deletion state has a proof.
// A proven offset is stored without a flush of the records below it, so their absence alone is no loss.
func LossBeforeStart(start, end, proven kafka.Offset) string {
	if proven >= start {
		return ""
	}
	return fmt.Sprintf("the log ends at offset %d, before its log start offset %d", end, start)
}
