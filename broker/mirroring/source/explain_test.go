package source

import (
	"strings"
	"testing"

	"kvorum/protocol"
)

func TestExplainRecognizesATLSListener(t *testing.T) {
	for response, want := range map[string]string{"\x15\x03\x03\x00\x02\x02\x50": "uses TLS", "\x10\x00\x00\x00": "exceeds the limit"} {
		_, err := protocol.ReadFrame(strings.NewReader(response), maxMetadataBytes, nil)
		if got := explain(err); !strings.Contains(got.Error(), want) {
			t.Errorf("%q: got %v, want %q", response, got, want)
		}
	}
}
