package record

import (
	"strings"
	"unicode/utf8"

	"kvorum/protocol/owntag"
)

// Author identifies the request that caused the records that follow it.
//
// Kafka has no record type for this, so the author is stored as a tagged field of a NoOpRecord that precedes those records. Every Apache Kafka
// version ignores the contents of a NoOpRecord, and a batch is committed atomically with its author.
type Author struct {
	Principal string // Type:name
	// Client is the client's address. Forwarder is the address of the broker that forwarded the request, if any.
	Client, Forwarder string
	ClientID          string
	// Request is the request's API key, either Kafka's or a kvorum-specific one.
	Request int16
	// Records is the number of following records that the request caused.
	Records int
}

// maxAuthorText limits the length of each string. Certificate distinguished names fit, and a client that sends long strings has little effect on the
// log's size.
const maxAuthorText = 512

// NoOp returns the record that carries the author.
func (a *Author) NoOp() *NoOpRecord {
	b := appendString(nil, shortened(a.Principal))
	b = appendString(b, shortened(a.Client))
	b = appendString(b, shortened(a.Forwarder))
	b = appendString(b, shortened(a.ClientID))
	b = appendInt16(b, a.Request)
	b = appendUvarint(b, uint32(a.Records))
	return &NoOpRecord{UnknownTags: []TaggedField{{Tag: owntag.Author, Data: b}}}
}

// Author returns the author of the records that follow, or nil if this record does not carry one.
func (r *NoOpRecord) Author() *Author {
	for _, f := range r.UnknownTags {
		if f.Tag != owntag.Author {
			continue
		}
		d := &reader{b: f.Data}
		a := &Author{Principal: d.string(), Client: d.string(), Forwarder: d.string(), ClientID: d.string(), Request: d.int16()}
		a.Records = int(d.uvarint())
		if d.err == nil { // any remaining bytes belong to a newer version
			return a
		}
	}
	return nil
}

// shortened truncates s to maxAuthorText at a character boundary.
func shortened(s string) string {
	if len(s) <= maxAuthorText {
		return strings.ToValidUTF8(s, "?")
	}
	end := maxAuthorText
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return strings.ToValidUTF8(s[:end], "?") + "..."
}
