package meter

import (
	"reflect"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// maxCode is greater than every Kafka error code. Codes above it or below -1 are counted as UNKNOWN_SERVER_ERROR.
const maxCode = 160

// codes counts the error codes in the responses of one API. Like AbstractResponse.errorCounts in Apache Kafka, it counts every code in a response,
// including NONE.
type codes struct {
	of     *protocol.Codes
	each   func(int64)                // the add method, bound once so that counting does not allocate
	counts [maxCode + 2]atomic.Uint64 // indexed by code+1
}

func newCodes(resp kmsg.Response) *codes {
	c := &codes{of: protocol.CodesOf(reflect.TypeOf(resp).Elem())}
	c.each = c.add
	return c
}

func (c *codes) add(code int64) {
	if code < int64(errcode.UnknownServerError) || code > maxCode {
		code = int64(errcode.UnknownServerError)
	}
	c.counts[code+1].Add(1)
}

// count records the error codes in resp. It does not allocate.
func (c *codes) count(resp kmsg.Response) { c.of.Each(reflect.ValueOf(resp).Elem(), c.each) }
