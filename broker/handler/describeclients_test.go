package handler

import (
	"slices"
	"strings"
	"testing"

	"kvorum/listener"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

func TestDescribeClientsRejectsInvalidDocuments(t *testing.T) {
	w := newFixture(t, func(cfg *Config) { cfg.Connections = slices.Values([]*listener.Connection{}) })
	for document, want := range map[string]errcode.Code{
		`{"details":true}`: errcode.None, "": errcode.InvalidRequest, "{": errcode.InvalidRequest, `{"instance":"short"}`: errcode.InvalidRequest,
		`{"host":"` + strings.Repeat("1", 16<<10) + `"}`: errcode.InvalidRequest,
	} {
		resp := send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(protocol.KeyDescribeClients, "", []byte(document)))
		if got := code(resp.ErrorCode); got != want {
			t.Errorf("%.20s: got %v, want %v", document, got, want)
		}
	}
}
