package config

import "math"

// FlushBeforeAck is the topic config that opts a topic out of flushing, or back in. LogFlushBeforeAck is its default for a broker or the cluster.
const (
	FlushBeforeAck    = "kvorum.flush.before.ack"
	LogFlushBeforeAck = "kvorum.log.flush.before.ack"
)

const flushMessages = "flush.messages"

// effectiveFlushMessages returns the value of flush.messages that applies to a topic. set and source are what flush.messages itself resolves to.
//
// FlushBeforeAck decides unless a more specific level sets flush.messages. If neither is set, a flush.ms means what it means in Apache Kafka: the log is
// flushed by time, and not for each acknowledgment.
func (l Layers) effectiveFlushMessages(configs map[string]string, set int64, source Source) int64 {
	beforeAck, from := l.Topic(configs, FlushBeforeAck)
	if from != FromDefault && from <= source {
		switch {
		case beforeAck.Bool:
			return 1
		case set == 1:
			return math.MaxInt64
		}
	}
	if interval, _ := l.Topic(configs, "flush.ms"); source == FromDefault && interval.Int < math.MaxInt64 {
		return math.MaxInt64
	}
	return set
}

// checkFlush rejects a topic whose own configs contradict each other, because one of them would be ignored.
func checkFlush(configs map[string]string, values map[string]Value) error {
	_, counts := configs[flushMessages]
	if _, decides := configs[FlushBeforeAck]; counts && decides && values[FlushBeforeAck].Bool != (values[flushMessages].Int == 1) {
		return invalid("%s=%t contradicts %s=%d. Delete %[3]s from the topic.",
			FlushBeforeAck, values[FlushBeforeAck].Bool, flushMessages, values[flushMessages].Int)
	}
	return nil
}
