package controller

import (
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
)

// NoOp writes the record that advances the metadata log while the cluster is idle (metadata.max.idle.interval.ms). Brokers rely on it to advance
// their high watermark, and tools to measure a node's lag. Below metadata.version 3.3-IV1 the record does not exist and nothing is written.
func NoOp(in Input) Decision {
	if in.Image.MetadataVersion().Before(image.MV33IV1) {
		return Decision{}
	}
	return Decision{Records: []record.Message{message(&record.NoOpRecord{})}}
}
