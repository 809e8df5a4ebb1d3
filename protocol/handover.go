package protocol

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/owntag"
)

// RequestHandover asks the controller to elect another in-sync replica, and to leave the ISR unchanged. The response is NEW_LEADER_ELECTED if it has. The
// partition must propose no ISR, so that a controller that ignores the field responds with INVALID_REQUEST.
func RequestHandover(p *kmsg.AlterPartitionRequestTopicPartition) {
	p.UnknownTags.Set(owntag.Handover, nil)
}

// RequestsHandover reports whether RequestHandover has marked a partition.
func RequestsHandover(p *kmsg.AlterPartitionRequestTopicPartition) bool {
	_, found := Tagged(&p.UnknownTags, owntag.Handover)
	return found
}
