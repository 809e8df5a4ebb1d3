package protocol

import (
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/protocol/errcode"
	"kvorum/protocol/tagged"
)

// DocumentRequest is the request type shared by the infrequent kvorum-specific APIs. Its parameters are a JSON document whose
// schema depends on the API key.
type DocumentRequest struct {
	ownMessage
	key Key
	// Subject names the resource that the request changes, for the audit log. It is empty for a read-only request.
	Subject  string
	Document []byte
}

// NewDocumentRequest returns a DocumentRequest for an API key.
func NewDocumentRequest(k Key, subject string, document []byte) *DocumentRequest {
	return &DocumentRequest{key: k, Subject: subject, Document: document}
}

// documentLimits returns the limits for the document of a request.
func documentLimits(k Key) jsondoc.Limits {
	if a, ok := own[k]; ok {
		return a.body.limits
	}
	return usualDocument.limits
}

// Decode decodes the document within the limits of its API. It ignores unknown fields.
func (r *DocumentRequest) Decode(into any) *errcode.Error {
	if err := documentLimits(r.key).Decode(r.Document, into); err != nil {
		return errcode.New(errcode.InvalidRequest, "invalid %s document: %v", r.key, err)
	}
	return nil
}

// Key implements kmsg.Request.
func (r *DocumentRequest) Key() int16 { return int16(r.key) }

// ResponseKind implements kmsg.Request.
func (r *DocumentRequest) ResponseKind() kmsg.Response {
	return &DocumentResponse{ownMessage: r.ownMessage, key: r.key}
}

// AppendTo implements kmsg.Request.
func (r *DocumentRequest) AppendTo(dst []byte) []byte {
	return append(kbin.AppendCompactBytes(kbin.AppendCompactString(dst, r.Subject), r.Document), 0)
}

// ReadFrom implements kmsg.Request. Document shares memory with src.
func (r *DocumentRequest) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.Subject, r.Document = b.CompactString(), b.CompactBytes()
	tagged.Skip(&b)
	return b.Complete()
}

// DocumentResponse is the response to a DocumentRequest.
type DocumentResponse struct {
	ownMessage
	key          Key
	ErrorCode    int16
	ErrorMessage *string
	// Document is JSON, and is empty on error. Data holds any raw bytes that were requested.
	Document, Data []byte
}

// Key implements kmsg.Response.
func (r *DocumentResponse) Key() int16 { return int16(r.key) }

// RequestKind implements kmsg.Response.
func (r *DocumentResponse) RequestKind() kmsg.Request {
	return &DocumentRequest{ownMessage: r.ownMessage, key: r.key}
}

// AppendTo implements kmsg.Response.
func (r *DocumentResponse) AppendTo(dst []byte) []byte {
	dst = kbin.AppendCompactNullableString(kbin.AppendInt16(dst, r.ErrorCode), r.ErrorMessage)
	return append(kbin.AppendCompactBytes(kbin.AppendCompactBytes(dst, r.Document), r.Data), 0)
}

// ReadFrom implements kmsg.Response. Document and Data share memory with src.
func (r *DocumentResponse) ReadFrom(src []byte) error {
	b := kbin.Reader{Src: src}
	r.ErrorCode, r.ErrorMessage = b.Int16(), b.CompactNullableString()
	r.Document, r.Data = b.CompactBytes(), b.CompactBytes()
	tagged.Skip(&b)
	return b.Complete()
}
