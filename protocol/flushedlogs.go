package protocol

import (
	"encoding/binary"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/protocol/owntag"
)

const (
	flushedHeadBytes  = 9
	maxFlushedLogsTag = 64 << 10
)

// FlushedLogs is the statement of a broker that did not shut down cleanly, but has flushed every record before it acknowledged the record.
type FlushedLogs struct {
	// Epoch is the previous broker epoch, to which the statement applies.
	Epoch kafka.BrokerEpoch
	// Rebooted is true if the machine has rebooted since, so that the statement relies on a disk that honors fsync.
	Rebooted bool
	// Except lists the topics to which the statement does not apply.
	Except []string
}

// SetFlushedLogs stores the statement in a registration.
func SetFlushedLogs(req *kmsg.BrokerRegistrationRequest, f FlushedLogs) {
	var rebooted byte
	if f.Rebooted {
		rebooted = 1
	}
	value := append(binary.BigEndian.AppendUint64(nil, uint64(f.Epoch)), rebooted)
	req.UnknownTags.Set(owntag.FlushedLogs, append(value, strings.Join(f.Except, ",")...))
}

// FlushedLogsIn returns the statement in a registration. ok is false if there is none, or if it is malformed.
func FlushedLogsIn(req *kmsg.BrokerRegistrationRequest) (f FlushedLogs, ok bool) {
	value, _ := Tagged(&req.UnknownTags, owntag.FlushedLogs)
	if len(value) < flushedHeadBytes || len(value) > maxFlushedLogsTag {
		return f, false
	}
	return FlushedLogs{
		Epoch: kafka.BrokerEpoch(binary.BigEndian.Uint64(value)), Rebooted: value[flushedHeadBytes-1] != 0,
		Except: strings.FieldsFunc(string(value[flushedHeadBytes:]), func(r rune) bool { return r == ',' }),
	}, true
}
