package core

import (
	"crypto/sha256"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/record"
	"kvorum/protocol"
	"kvorum/protocol/batch"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// A broker resends a forwarded request if it loses the active controller, although the first attempt may be committed. The response is therefore committed
// together with the change, as a receipt, and any controller returns it for a second attempt instead of deciding again.

const (
	// maxReceiptResponse limits the response in one receipt. It is enough for 10,000 topics with names of ordinary length.
	maxReceiptResponse = 900 << 10
	// maxReceiptBytes limits the memory of the committed receipts, each of which takes about receiptOverhead bytes in addition to its response. That is
	// about 50,000 ordinary requests, and a broker resends a request as soon as it finds the new controller.
	maxReceiptBytes, receiptOverhead = 8 << 20, 100
)

// receipts holds the responses to the latest forwarded changes.
type receipts struct {
	// pending holds the receipts in the active controller's queue.
	pending, committed map[record.ReceiptKey][]byte
	order              []record.ReceiptKey // the keys of committed, oldest first
	bytes              int
	// held is the receipt of the open metadata transaction, or nil. A transaction holds at most one request.
	held          *record.Receipt
	inTransaction bool
}

func newReceipts() receipts {
	return receipts{pending: map[record.ReceiptKey][]byte{}, committed: map[record.ReceiptKey][]byte{}}
}

// receiptKey returns the key of a request, if it has an ID. The log holds only a hash, so that its readers cannot request another client's response.
func receiptKey(ev Request) (key record.ReceiptKey, ok bool) {
	if ev.ForwardID == (protocol.ForwardID{}) {
		return key, false
	}
	sum := sha256.Sum256(append(ev.ForwardID[:], byte(ev.Body.Key()>>8), byte(ev.Body.Key()), byte(ev.Body.GetVersion())))
	return record.ReceiptKey(sum[:]), true
}

// receiptFor returns the receipt to write for a request, or nil if it needs none.
func receiptFor(ev Request, d controller.Decision, resp kmsg.Response) *record.Receipt {
	key, ok := receiptKey(ev)
	if !ok || len(d.Records) == 0 {
		return nil
	}
	resp.SetVersion(ev.Body.GetVersion())
	if stored := controller.StoreResponse(resp); len(stored) <= maxReceiptResponse {
		return &record.Receipt{Key: key, Response: stored}
	}
	return &record.Receipt{Key: key}
}

// replay collects the receipts in committed batches, which the caller has validated.
func (r *receipts) replay(batches []byte) {
	for v := range batch.AllValidated(batches) {
		if v.Control() {
			continue
		}
		for it := v.MetadataRecords(); it.Next(); {
			r.replayRecord(it.Value())
		}
	}
}

func (r *receipts) replayRecord(value []byte) {
	switch record.KeyOf(value) {
	case record.KeyBeginTransaction:
		r.inTransaction = true
	case record.KeyEndTransaction:
		r.inTransaction = false
	case record.KeyAbortTransaction:
		r.abort()
	case record.KeyNoOp:
		m, _ := record.Decode(value)
		if receipt, ok := m.Record.(*record.NoOpRecord).Receipt(); ok {
			r.held = &receipt
		}
	}
	if r.held != nil && !r.inTransaction {
		r.commit(*r.held)
		r.held = nil
	}
}

// abort discards the open metadata transaction, if any.
func (r *receipts) abort() { r.held, r.inTransaction = nil, false }

func (r *receipts) commit(receipt record.Receipt) {
	delete(r.pending, receipt.Key)
	r.forget(receipt.Key)
	r.committed[receipt.Key], r.order = receipt.Response, append(r.order, receipt.Key)
	for r.bytes += len(receipt.Response); r.bytes+len(r.order)*receiptOverhead > maxReceiptBytes; r.order = r.order[1:] {
		r.forget(r.order[0])
	}
}

func (r *receipts) forget(key record.ReceiptKey) {
	r.bytes -= len(r.committed[key])
	delete(r.committed, key)
}

func (r *receipts) find(key record.ReceiptKey) (response []byte, ok bool) {
	if response, ok = r.pending[key]; !ok {
		response, ok = r.committed[key]
	}
	return response, ok
}

// repeatResponse replies to a request that has been executed before, and reports whether it did.
func (c *Core) repeatResponse(ev Request) bool {
	key, ok := receiptKey(ev)
	stored, executed := c.receipts.find(key)
	if !ok || !executed {
		return false
	}
	if resp, err := controller.RestoreResponse(c.input(ev.Caller), ev.Body, stored); err == nil {
		c.parked.add(parkedReply{id: ev.ID, need: c.next, deadlineMs: ev.DeadlineMs, response: resp, brokers: true})
	} else {
		c.rejectRequest(ev, errcode.New(errcode.RequestTimedOut, "the request was executed, but its response was lost; check the result before you retry"))
	}
	return true
}
