package handler

import (
	"encoding/json"
	"strings"
	"testing"

	"kvorum/protocol"
	"kvorum/protocol/errcode"
	"kvorum/protocol/remotestatus"
)

func TestDescribeRemoteStorage(t *testing.T) {
	allowed := new(rights)
	allowed.set("DESCRIBE TOPIC a", "DESCRIBE TOPIC unrequested")
	w := newFixture(t, func(cfg *Config) {
		cfg.Authorizer = allowed
		cfg.RemoteStatus = func() []remotestatus.Partition {
			return []remotestatus.Partition{{Topic: "a", Error: strings.Repeat("x", 2*remotestatus.MaxErrorBytes)}, {Topic: "denied"}, {Topic: "unrequested"}}
		}
	})
	describe := func(document string) *protocol.DocumentResponse {
		return send[*protocol.DocumentResponse](w, 0, protocol.NewDocumentRequest(protocol.KeyDescribeRemoteStorage, "", []byte(document)))
	}
	var got remotestatus.Response
	err := json.Unmarshal(describe(`{"topics":["a","a","denied"]}`).Document, &got)
	if err != nil || len(got.Partitions) != 1 || got.Partitions[0].Topic != "a" || len(got.Partitions[0].Error) != remotestatus.MaxErrorBytes {
		t.Errorf("got %+v and %v, want only topic a with a truncated error", got, err)
	}
	for _, invalid := range []string{"{", `{"topics":[` + strings.Repeat(`"a",`, remotestatus.MaxTopics) + `"a"]}`} {
		if got := code(describe(invalid).ErrorCode); got != errcode.InvalidRequest {
			t.Errorf("%.20s: got %v, want INVALID_REQUEST", invalid, got)
		}
	}
}
