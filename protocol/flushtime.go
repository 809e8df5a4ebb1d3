package protocol

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol/owntag"
)

// minFlushTime keeps owntag.FlushTime out of the requests of followers with fast disks.
const minFlushTime = 5 * time.Millisecond

// SetFlushTime tells the leader how long the follower's recent flushes have taken.
func SetFlushTime(req *kmsg.FetchRequest, d time.Duration) {
	if d >= minFlushTime {
		req.UnknownTags.Set(owntag.FlushTime, binary.BigEndian.AppendUint32(nil, uint32(d.Milliseconds())))
	}
}

// FlushTimeIn returns the duration that SetFlushTime has set, or 0.
func FlushTimeIn(req *kmsg.FetchRequest) time.Duration {
	value, _ := Tagged(&req.UnknownTags, owntag.FlushTime)
	if len(value) < 4 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint32(value)) * time.Millisecond
}
