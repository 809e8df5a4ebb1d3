// Package describe handles the requests that only read the metadata image, so that controllers and brokers respond to them identically.
//
// It sits between package image and the request handlers. The package is pure: it takes an image and a request and returns a response. The caller
// authorizes the request beforehand, except for requests that need a check per resource.
//
//kvorum:pure
package describe

import "kvorum/protocol/errcode"

// Outcome returns the error code and message for one item of a response. A nil err means success. Unlike errcode.From, it keeps a message that equals
// the code's default message.
func Outcome(err *errcode.Error) (int16, *string) {
	switch {
	case err == nil:
		return int16(errcode.None), nil
	case err.Message == "" || err.Code == errcode.UnknownServerError:
		return int16(err.Code), nil
	}
	text := err.Message
	return int16(err.Code), &text
}
