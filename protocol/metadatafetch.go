package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
)

// CommittedMetadataEnd returns the high watermark in a controller's response to a Fetch of the metadata log. It returns false unless the controller is
// active and the requester's log matches the controller's log.
func CommittedMetadataEnd(resp *kmsg.FetchResponse) (kafka.Offset, bool) {
	if resp.ErrorCode != 0 || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return kafka.NoOffset, false
	}
	p := &resp.Topics[0].Partitions[0]
	return kafka.Offset(p.HighWatermark), p.ErrorCode == 0 && p.HighWatermark >= 0 && p.DivergingEpoch.EndOffset < 0
}
