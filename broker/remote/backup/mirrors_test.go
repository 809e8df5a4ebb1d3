package backup

import (
	"bytes"
	"testing"

	"kvorum/broker/storage"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/mirrorstate"
	"kvorum/metadatalog/record"
	"kvorum/metadatalog/statetable"
	"kvorum/protocol/mirror"
)

func TestMirrorCredentialsAreBackedUpAsSecrets(t *testing.T) {
	t.Parallel()
	im, err := image.Fold(image.Empty(), 0, 1, 0, []record.Message{
		mirrorstate.Mirrors.Put("old", mirror.Mirror{Principal: "User:ops"}),
		statetable.ConfigRecord(mirrorstate.CredentialsResource, "old/sasl.jaas.config", "hunter2"),
	})
	if err != nil {
		t.Fatal(err)
	}
	m, secrets, err := split(im, storage.LogConfig{})
	if err != nil {
		t.Fatal(err)
	}
	secret := []byte("hunter2")
	if bytes.Contains(m.Records, secret) || !bytes.Contains(m.Records, []byte("User:ops")) || !bytes.Contains(secrets, secret) || len(m.SecretNames.Configs) != 1 {
		t.Errorf("got the records %q and the secrets %q, named %v", m.Records, secrets, m.SecretNames)
	}
}
