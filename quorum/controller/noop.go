package controller

import (
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol"
)

// NoOp writes the record that advances the metadata log while the cluster is idle (metadata.max.idle.interval.ms). Brokers rely on it to advance
// their high watermark, and tools to measure a node's lag. Below metadata.version 3.3-IV1 the record does not exist and nothing is written.
func NoOp(in Input) Decision {
	if in.Image.MetadataVersion().Before(image.MV33IV1) {
		return Decision{}
	}
	return Decision{Records: []record.Message{message(&record.NoOpRecord{})}}
}

// ConfirmMetadata, a kvorum extension, tells a broker how far it must apply the metadata log to be up to date. A controller that was paused or is isolated
// still considers itself active, so reading its state would prove nothing. It writes a record instead, and responds once the quorum has committed it.
func ConfirmMetadata(in Input, req *protocol.DocumentRequest) (Decision, *protocol.DocumentResponse) {
	d, res := NoOp(in), req.ResponseKind().(*protocol.DocumentResponse)
	res.Document = protocol.MetadataConfirmation{Offset: in.NextOffset + kafka.Offset(len(d.Records)) - 1}.Document()
	return d, res
}
