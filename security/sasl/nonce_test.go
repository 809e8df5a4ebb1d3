package sasl

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"testing"

	"kvorum/metadatalog/image"
)

// TestScramRejectsForeignNonce checks that an otherwise correct proof is valid only for the exchange whose nonce it contains (CVE-2024-56128).
func TestScramRejectsForeignNonce(t *testing.T) {
	find := credentials(t, image.ScramSHA256, map[string]string{"ops": "secret"})
	salted, err := pbkdf2.Key(sha256.New, "secret", []byte("salt of ops"), 4096, sha256.Size)
	if err != nil {
		t.Fatal(err)
	}
	for nonce, right := range map[string]bool{"theirsours": true, "theirstheirsours": true, "theirs": false, "theirsanother": false, "": false} {
		s := &Scram{Hash: sha256.New, Find: find, Nonce: "ours", Secret: []byte("s")}
		if _, _, err := s.Next([]byte("n,,n=ops,r=theirs")); err != nil {
			t.Fatal(err)
		}
		msg := "c=biws,r=" + nonce
		key := s.mac(salted, []byte("Client Key"))
		stored := sha256.Sum256(key)
		proof := s.mac(stored[:], []byte(s.authMessage+msg))
		subtle.XORBytes(proof, proof, key)
		_, identity, err := s.Next([]byte(msg + ",p=" + base64.StdEncoding.EncodeToString(proof)))
		if (err == nil && identity != nil) != right {
			t.Errorf("nonce %q: got %+v, %v", nonce, identity, err)
		}
	}
}
