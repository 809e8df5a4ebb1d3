package controller

import (
	"math/rand/v2"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

// codeOnlyError returns a protocol error without a message. When Apache Kafka throws an exception with the code's default message, the response
// carries no message (ApiError.fromThrowable).
func codeOnlyError(code errcode.Code) *errcode.Error { return &errcode.Error{Code: code} }

// defaultError returns a protocol error with the code's default message, which is what Apache Kafka returns when it builds an error from the code
// alone (new ApiError(error)).
func defaultError(code errcode.Code) *errcode.Error {
	return &errcode.Error{Code: code, Message: code.Message()}
}

// report converts the outcome of a decision to the error code and message of a response. A nil error means success. Unlike errcode.From, it keeps a
// message that equals the code's default, because Apache Kafka does so in some responses; see codeOnlyError and defaultError.
func report(err *errcode.Error) (int16, *string) { return describe.Outcome(err) }

// message wraps a record whose only version is 0.
func message(r record.Record) record.Message { return record.Message{Record: r} }

// randomUUID generates an ID from the decision's random source (Uuid.randomUuid).
func randomUUID(random *rand.Rand) kafka.UUID {
	id, err := kafka.RandomUUID(randomBytes{random})
	if err != nil {
		panic("controller: unexpected error from the random source: " + err.Error())
	}
	return id
}

// randomBytes adapts a random generator to an io.Reader that never ends.
type randomBytes struct{ random *rand.Rand }

func (r randomBytes) Read(p []byte) (int, error) {
	for i := 0; i < len(p); i += 8 {
		bits := r.random.Uint64()
		for j := i; j < min(i+8, len(p)); j++ {
			p[j] = byte(bits)
			bits >>= 8
		}
	}
	return len(p), nil
}
