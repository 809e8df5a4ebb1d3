package record

import (
	"slices"

	"kvorum/protocol/owntag"
)

// Receipt records that a forwarded request has been executed. Like an Author, it is a tagged field of a NoOpRecord. It follows the request's records.
type Receipt struct {
	Key ReceiptKey
	// Response is the encoded body of the response. It is empty if the response was too large.
	Response []byte
}

// ReceiptKey identifies a forwarded request in the log.
type ReceiptKey [16]byte

// NoOp returns the record that carries the receipt.
func (r Receipt) NoOp() *NoOpRecord {
	return &NoOpRecord{UnknownTags: []TaggedField{{Tag: owntag.Receipt, Data: slices.Concat(r.Key[:], r.Response)}}}
}

// Receipt returns a copy of the receipt that this record carries, if any.
func (r *NoOpRecord) Receipt() (receipt Receipt, ok bool) {
	for _, f := range r.UnknownTags {
		if f.Tag == owntag.Receipt && len(f.Data) >= len(receipt.Key) {
			return Receipt{Key: ReceiptKey(f.Data), Response: slices.Clone(f.Data[len(receipt.Key):])}, true
		}
	}
	return receipt, false
}
