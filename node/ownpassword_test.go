package node

import (
	"testing"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/security"
)

func TestOwnPasswordIsComparedWithTheMetadata(t *testing.T) {
	stored, err := security.ScramFromPassword("node", image.ScramSHA512, "current", []byte("salt"), security.MinScramIterations)
	if err != nil {
		t.Fatal(err)
	}
	im, err := image.Fold(image.Empty(), 0, 1, 1, []record.Message{{Record: &record.UserScramCredentialRecord{
		Name: "node", Mechanism: int8(stored.Mechanism), Salt: stored.Salt, StoredKey: stored.StoredKey, ServerKey: stored.ServerKey, Iterations: stored.Iterations,
	}}})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		mechanism, password string
		want                bool
	}{{"SCRAM-SHA-512", "current", false}, {"SCRAM-SHA-512", "earlier", true}, {"PLAIN", "earlier", false}} {
		if got := isOutdated(im, c.mechanism, "node", c.password); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
