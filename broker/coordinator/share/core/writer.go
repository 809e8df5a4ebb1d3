package core

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/owntag"
)

// Writer identifies the leader that last wrote a share-partition's state, if that leader stated that the progress was within its log. A later leader
// uses it to detect that records were lost (docs/internals/design/0031-lowering-committed-offsets.md). The stored leader epoch cannot serve this purpose,
// because a read advances it and an offset reset clears it.
type Writer struct {
	Epoch kafka.LeaderEpoch
	Known bool
}

func (w Writer) encode() []byte { return kbin.AppendInt32(nil, int32(w.Epoch)) }

func readWriter(r *kbin.Reader) Writer {
	epoch := kafka.LeaderEpoch(r.Int32())
	if !r.Ok() {
		return Writer{}
	}
	return Writer{Epoch: epoch, Known: true}
}

func (w Writer) tags() (tags kmsg.Tags) {
	if w.Known {
		tags.Set(owntag.ShareWriter, w.encode())
	}
	return tags
}

func writerIn(tags *kmsg.Tags) Writer {
	value, _ := protocol.Tagged(tags, owntag.ShareWriter)
	return readWriter(&kbin.Reader{Src: value})
}
