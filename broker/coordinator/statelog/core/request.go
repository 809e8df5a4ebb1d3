package core

import "kvorum/protocol/errcode"

// Caller receives the response to a request.
type Caller interface {
	// Respond is called exactly once, during a turn of the core, with the State's response or an error code. It must not block.
	Respond(response any, code errcode.Code)
}

// Request is one operation submitted to a core.
type Request struct {
	From Caller
	// Exactly one of these fields is set. Event is passed to the State, which responds using the request's token. Marker ends a transaction and has a
	// nil response. Read runs on the committed state, and its return value is the response.
	Event  Event
	Marker *Marker
	Read   func(State) any
	// Settled makes a Read at a new coordinator wait until the entire loaded log is committed. Otherwise writes that the previous coordinator
	// acknowledged could appear to be rolled back.
	Settled bool

	token Token
}

func (r *Request) fail(code errcode.Code) { r.From.Respond(nil, code) }
