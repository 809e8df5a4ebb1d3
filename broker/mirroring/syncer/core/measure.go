package core

import (
	"math"

	"kvorum/internal/kafka"
	"kvorum/protocol/mirror"
)

// Extents holds what the source has reported about its partitions. Sizes has the sizes of the leaders' local logs.
type Extents struct {
	Starts, Ends map[kafka.TopicPartition]kafka.Offset
	Sizes        map[kafka.TopicPartition]int64
}

// Sample is the result of a test fetch from one topic.
type Sample struct {
	// Bytes is the size of the fetched batches, and Offsets is the number of offsets that they span.
	Bytes, Offsets int64
	// Denied is true if the source does not allow READ, and OldFormat is true if it has returned a batch of message format v0 or v1.
	Denied, OldFormat bool
}

// Measure returns the size of a topic, and reports why it cannot be mirrored. It estimates the size from the sample if the source has not reported
// it, or has reported only the local part of a tiered topic.
func Measure(t SourceTopic, e Extents, tiered bool, sample Sample, findings *Findings) mirror.PreflightTopic {
	if sample.Denied {
		findings.Add(mirror.MissingPermission, t.Name, "The source does not allow READ on topic %s. Grant it.", t.Name)
	}
	if sample.OldFormat {
		findings.Add(mirror.UnsupportedConfig, t.Name, "Topic %s has records in message format v0 or v1, at which its partitions would stop. Wait until "+
			"retention has deleted them, or exclude the topic.", t.Name)
	}
	result := mirror.PreflightTopic{Name: t.Name, ID: t.ID, Partitions: len(t.Leaders)}
	counted, sized := true, !tiered
	for i := range t.Leaders {
		tp := kafka.TopicPartition{Topic: t.Name, Partition: kafka.PartitionID(i)}
		start, hasStart := e.Starts[tp]
		end, hasEnd := e.Ends[tp]
		size, hasSize := e.Sizes[tp]
		if hasStart && hasEnd {
			result.Records = saturatingAdd(result.Records, int64(max(0, end-start)))
		}
		result.Bytes = saturatingAdd(result.Bytes, size)
		counted, sized = counted && hasStart && hasEnd, sized && hasSize
	}
	switch {
	case !counted: // The unknown size shows that Records is incomplete too.
		result.Bytes = -1
	case result.Records == 0:
		result.Bytes = 0
	case sized:
	case sample.Offsets > 0:
		estimate := min(float64(result.Records)*float64(sample.Bytes)/float64(sample.Offsets), math.MaxInt64/2)
		result.Bytes, result.Estimated = max(result.Bytes, int64(estimate)), true
	default:
		result.Bytes = -1
	}
	return result
}

func saturatingAdd(a, b int64) int64 { return a + min(b, math.MaxInt64-a) }
