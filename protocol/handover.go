package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// tagHandover is an empty tagged field of a partition in an AlterPartition request (docs/internals/design/0027-corruption.md#fallbacks).
const tagHandover = 20019

// RequestHandover asks the controller to elect another in-sync replica, and to leave the ISR unchanged. The response is NEW_LEADER_ELECTED if it has. The
// partition must propose no ISR, so that a controller that ignores the field responds with INVALID_REQUEST.
func RequestHandover(p *kmsg.AlterPartitionRequestTopicPartition) {
	p.UnknownTags.Set(tagHandover, nil)
}

// RequestsHandover reports whether RequestHandover has marked a partition.
func RequestsHandover(p *kmsg.AlterPartitionRequestTopicPartition) bool {
	_, found := Tagged(&p.UnknownTags, tagHandover)
	return found
}
