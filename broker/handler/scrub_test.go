package handler

import (
	"strings"
	"testing"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/scrubbing"
)

func TestInvalidScrubRequestsAreRejected(t *testing.T) {
	w := newFixture(t)
	for _, c := range []struct {
		key      protocol.Key
		document string
	}{
		{protocol.KeyDescribeScrub, `{`},
		{protocol.KeyDescribeScrub, `{}` + strings.Repeat(" ", 256<<10)},
		{protocol.KeyDescribeScrub, `{"topics":[` + strings.Repeat(`"a",`, scrubbing.MaxTopics) + `"a"]}`},
		{protocol.KeyStartScrub, `{}`}, // The audit log needs a subject.
		{protocol.KeyCompareReplica, `{"read":{"start_offset":-1,"end_offset":5}}`},
		{protocol.KeyCompareReplica, `{"read":{"end_offset":5},"find_live":[` + strings.Repeat(`{},`, scrubbing.MaxFindLive) + `{}]}`},
		{protocol.KeySkipCorruptRecords, `{"start_offset":5,"end_offset":5}`},
	} {
		res := send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(c.key, "", []byte(c.document)))
		if got := errcode.Code(res.ErrorCode); got != errcode.InvalidRequest {
			t.Errorf("%v %.60s: got %v", c.key, c.document, got)
		}
	}
}
