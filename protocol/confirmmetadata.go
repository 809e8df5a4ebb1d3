package protocol

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/protocol/errcode"
	"kvorum/protocol/owntag"
)

// A broker sends ConfirmMetadata to the active controller before it deletes records (docs/internals/design/0024-deletion.md).

// SetWallClock adds the sender's clock to a Fetch request for the metadata log. See NodeClock.
func SetWallClock(req *kmsg.FetchRequest, nowMs, jumpMs int64) {
	req.UnknownTags.Set(owntag.WallClock, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(nowMs)), uint64(jumpMs)))
}

// WallClock returns what SetWallClock has added, and whether the request has a time.
func WallClock(req *kmsg.FetchRequest) (nowMs, jumpMs int64, ok bool) {
	value, _ := Tagged(&req.UnknownTags, owntag.WallClock)
	in := kbin.Reader{Src: value}
	return in.Int64(), max(in.Int64(), 0), len(value) >= 8
}

// ConfirmationQuery is the document of a ConfirmMetadata request.
type ConfirmationQuery struct {
	Node kafka.NodeID `json:"node"`
}

// Request returns the ConfirmMetadata request that carries the query.
func (q ConfirmationQuery) Request() *DocumentRequest {
	document, _ := json.Marshal(q) // a number always encodes
	return NewDocumentRequest(KeyConfirmMetadata, "", document)
}

// MetadataConfirmation is the document of a ConfirmMetadata response.
type MetadataConfirmation struct {
	// Offset is the offset of a record that the controller has committed after it received the request. An image that includes the record includes every
	// change that was committed before the request.
	Offset kafka.Offset `json:"offset"`
	// Clocks has the two latest wall-clock times among the nodes other than the sender, as of the arrival of the request.
	Clocks []NodeClock `json:"clocks,omitempty"`
}

// NodeClock is the wall-clock time of one node.
type NodeClock struct {
	Node  kafka.NodeID `json:"node"`
	NowMs int64        `json:"now_ms"`
	// JumpMs is the part of NowMs that the node's monotonic clock contradicts.
	JumpMs int64 `json:"jump_ms,omitempty"`
}

// Document returns the encoding of c.
func (c MetadataConfirmation) Document() []byte {
	document, _ := json.Marshal(c) // numbers always encode
	return document
}

// ReadMetadataConfirmation returns the document of a ConfirmMetadata response, or its error.
func ReadMetadataConfirmation(resp *DocumentResponse) (c MetadataConfirmation, err error) {
	if code := errcode.Code(resp.ErrorCode); code != errcode.None {
		if resp.ErrorMessage == nil {
			return c, code.Err()
		}
		return c, errcode.New(code, "%s", *resp.ErrorMessage)
	}
	if err := jsondoc.Decode(resp.Document, &c); err != nil {
		return c, fmt.Errorf("invalid ConfirmMetadata response: %w", err)
	}
	return c, nil
}
