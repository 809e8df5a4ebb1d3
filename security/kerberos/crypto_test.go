package kerberos

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/crypto/rfc3961"
	"github.com/jcmturner/gokrb5/v8/types"
)

func unhex(t *testing.T, text string) []byte {
	t.Helper()
	out, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// TestNFold uses the test vectors in RFC 3961, appendix A.1.
func TestNFold(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"012345", "be072631276b1955"},
		{"password", "78a07b6caf85fa"},
		{"Rough Consensus, and Running Code", "bb6ed30870b7f0e0"},
		{"password", "59e4a8ca7c0385c3c37b3f6d2000247cb6e6bd5b3e"},
		{"MASSACHVSETTS INSTITVTE OF TECHNOLOGY", "db3b0d8f0b061e603282b308a50841229ad798fab9540c1b"},
		{"Q", "518a54a215a8452a518a54a215a8452a518a54a215"},
		{"ba", "fb25d531ae8974499f52fd92ea9857c4ba24cf297e"},
	} {
		if got := hex.EncodeToString(rfc3961.Nfold([]byte(c.text), 4*len(c.want))); got != c.want {
			t.Errorf("nfold(%q) = %s, want %s", c.text, got, c.want)
		}
	}
}

// TestCiphertextStealing uses the test vectors in RFC 3962, appendix B.
func TestCiphertextStealing(t *testing.T) {
	key, cipher := []byte("chicken teriyaki"), crypto.Aes128CtsHmacSha96{}
	const payload = "I would like the General Gau's Chicken, please, and wonton soup."
	for length, want := range map[int]string{
		17: "c6353568f2bf8cb4d8a580362da7ff7f97",
		31: "fc00783e0efdb2c1d445d4c8eff7ed2297687268d6ecccc0c07b25e25ecfe5",
		32: "39312523a78662d5be7fcbcc98ebf5a897687268d6ecccc0c07b25e25ecfe584",
		47: "97687268d6ecccc0c07b25e25ecfe584b3fffd940c16a18c1b5549d2f838029e39312523a78662d5be7fcbcc98ebf5",
		48: "97687268d6ecccc0c07b25e25ecfe5849dad8bbb96c4cdc03bc103e1a194bbd839312523a78662d5be7fcbcc98ebf5a8",
		64: "97687268d6ecccc0c07b25e25ecfe58439312523a78662d5be7fcbcc98ebf5a84807efe836ee89a526730dbc2f7bc8409dad8bbb96c4cdc03bc103e1a194bbd8",
	} {
		plain := []byte(payload[:length])
		_, encrypted, err := cipher.EncryptData(key, plain)
		if got := hex.EncodeToString(encrypted); err != nil || got != want {
			t.Errorf("encrypt %d bytes: got %s, want %s", length, got, want)
		}
		if got := must(cipher.DecryptData(key, encrypted)); !bytes.Equal(got, plain) {
			t.Errorf("decrypt %d bytes: got %q", length, got)
		}
	}
}

// TestSeal uses the test vectors in RFC 8009, appendix A, which specify the confounder.
func TestSeal(t *testing.T) {
	const six, sixteen = "000102030405", "000102030405060708090a0b0c0d0e0f"
	of128, of256 := "3705d96080c17728a0e800eab6e0d23c", "6d404d37faf79f9df0d33568d320669800eb4836472ea8a026d16b7182460c52"
	for _, c := range []struct {
		etype                    EType
		key, random, plain, want string
	}{
		{19, of128, "7e5895eaf2672435bad817f545a37148", "", "ef85fb890bb8472f4dab20394dca781dad877eda39d50c870c0d5a0a8e48c718"},
		{19, of128, "7bca285e2fd4130fb55b1a5c83bc5b24", six,
			"84d7f30754ed987bab0bf3506beb09cfb55402cef7e6877ce99e247e52d16ed4421dfdf8976c"},
		{19, of128, "56ab21713ff62c0a1457200f6fa9948f", sixteen,
			"3517d640f50ddc8ad3628722b3569d2ae07493fa8263254080ea65c1008e8fc295fb4852e7d83e1e7c48c37eebe6b0d3"},
		{20, of256, "f764e9fa15c276478b2c7d0c4e5f58e4", "", "41f53fa5bfe7026d91faf9be959195a058707273a96a40f0a01960621ac612748b9bbfbe7eb4ce3c"},
		{20, of256, "b80d3251c1f6471494256ffe712d0b9a", six,
			"4ed7b37c2bcac8f74f23c1cf07e62bc7b75fb3f637b9f559c7f664f69eab7b6092237526ea0d1f61cb20d69d10f2"},
		{20, of256, "53bf8a0d105265d4e276428624ce5e63", sixteen,
			"bc47ffec7998eb91e8115cf8d19dac4bbbe2e163e87dd37f49beca92027764f68cf51f14d798c2273f35df574d1f932e40c4ff255b36a266"},
	} {
		key, err := NewKey(c.etype, unhex(t, c.key))
		if err != nil {
			t.Fatal(err)
		}
		sealed := key.seal(2, unhex(t, c.plain), bytes.NewReader(unhex(t, c.random))).Cipher
		if got := hex.EncodeToString(sealed); got != c.want {
			t.Errorf("%s: seal(%q) = %s, want %s", c.etype, c.plain, got, c.want)
		}
		if got, err := key.unseal(2, types.EncryptedData{EType: int32(c.etype), Cipher: sealed}); err != nil || hex.EncodeToString(got) != c.plain {
			t.Errorf("%s: %q round-tripped to %x (%v)", c.etype, c.plain, got, err)
		}
		changed := append([]byte{sealed[0] ^ 1}, sealed[1:]...)
		for name, corrupt := range map[string][]byte{"changed": changed, "cut": sealed[:len(sealed)-1], "short": sealed[:5], "empty": {}} {
			if _, err := key.unseal(2, types.EncryptedData{EType: int32(c.etype), Cipher: corrupt}); err == nil {
				t.Errorf("%s: %s ciphertext was accepted", c.etype, name)
			}
		}
	}
}

// TestSign uses the checksum test vectors in RFC 8009.
func TestSign(t *testing.T) {
	payload := unhex(t, "000102030405060708090a0b0c0d0e0f1011121314")
	for etype, c := range map[EType][2]string{
		19: {"3705d96080c17728a0e800eab6e0d23c", "d78367186643d67b411cba9139fc1dee"},
		20: {"6d404d37faf79f9df0d33568d320669800eb4836472ea8a026d16b7182460c52", "45ee791567eefca37f4ac1e0222de80d43c3bfa06699672a"},
	} {
		key, err := NewKey(etype, unhex(t, c[0]))
		if err != nil {
			t.Fatal(err)
		}
		if got := hex.EncodeToString(key.sign(2, payload).Checksum); got != c[1] {
			t.Errorf("%s: got checksum %s, want %s", etype, got, c[1])
		}
	}
}
