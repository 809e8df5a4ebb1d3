package controller

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// producerIDBlock is the number of producer IDs in one allocation to a broker (ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE).
const producerIDBlock = 1000

// AllocateProducerIDs allocates the next block of producer IDs to a broker (AllocateProducerIds v0). A block is never allocated twice. If the
// response is lost, the IDs in that block remain unused.
func AllocateProducerIDs(in Input, req *kmsg.AllocateProducerIDsRequest) (Decision, *kmsg.AllocateProducerIDsResponse) {
	resp := kmsg.NewPtrAllocateProducerIDsResponse()
	resp.Version = req.Version
	id, epoch := kafka.BrokerID(req.BrokerID), kafka.BrokerEpoch(req.BrokerEpoch)
	if _, err := checkBrokerEpoch(in.Image, id, epoch); err != nil {
		resp.ErrorCode = int16(err.Code)
		return Decision{}, resp
	}
	first := in.Image.ProducerIDs().Next
	if first > math.MaxInt64-producerIDBlock {
		resp.ErrorCode = int16(errcode.UnknownServerError) // all 2^63 IDs are exhausted
		return Decision{}, resp
	}
	resp.ProducerIDStart, resp.ProducerIDLen = int64(first), producerIDBlock
	r := &record.ProducerIDsRecord{BrokerID: id, BrokerEpoch: epoch, NextProducerID: first + producerIDBlock}
	return Decision{Records: []record.Message{message(r)}}, resp
}
