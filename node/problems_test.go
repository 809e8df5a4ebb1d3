package node_test

import (
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/internal/kafka"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/security/link"
)

// exchange sends one request to a listener as the anonymous principal.
func exchange(ctx context.Context, t *testing.T, at net.Addr, req kmsg.Request) kmsg.Response {
	t.Helper()
	address := at.(*net.TCPAddr)
	conn, err := link.Open(ctx, kafka.Endpoint{Host: address.IP.String(), Port: uint16(address.Port)}, link.Options{Dial: link.Plaintext, MaxResponse: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	resp, err := conn.Do(ctx, req)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

func TestDescribeProblemsOnBothRoles(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	at, _ := runNode(t, combined(t))
	for _, address := range []net.Addr{at.Client, at.Controller} {
		versions := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "test", ClientSoftwareVersion: "1"}
		protocol.QueryOwnRequests(&versions.UnknownTags)
		if resp := exchange(ctx, t, address, versions).(*kmsg.ApiVersionsResponse); !protocol.ServesOwnRequest(&resp.UnknownTags, protocol.KeyDescribeProblems) {
			t.Errorf("%s does not list DescribeProblems", address)
		}
		for document, want := range map[string]errcode.Code{`{}`: errcode.None, `{"active_controller":true}`: errcode.None, `[`: errcode.InvalidRequest} {
			resp := exchange(ctx, t, address, protocol.NewDocumentRequest(protocol.KeyDescribeProblems, "", []byte(document))).(*protocol.DocumentResponse)
			if errcode.Code(resp.ErrorCode) != want || want == errcode.None && string(resp.Document) != "[]" {
				t.Errorf("%s responds to %s with error %d and %q", address, document, resp.ErrorCode, resp.Document)
			}
		}
	}
	access := admin.Access{Brokers: []string{at.Client.String()}, Timeout: testTimeout}
	if quorum, _, err := access.DescribeQuorum(ctx, false); err != nil || !protocol.ServesOwnRequest(&quorum.UnknownTags, protocol.KeyDescribeProblems) {
		t.Errorf("DescribeQuorum does not list DescribeProblems: %v", err)
	}
}
