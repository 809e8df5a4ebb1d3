package convert

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// apachePasswords holds the plaintext of each line in testdata/passwords.txt. Apache Kafka's EncryptingPasswordEncoder encrypted them using CBC with
// SHA-512, CBC with SHA-1 and a 256-bit key, and GCM with SHA-256.
var apachePasswords = []string{passwordText, "", "p\u00e4ss\U0001F511"}

func TestDecodeApacheKafkaPasswords(t *testing.T) {
	text, err := os.ReadFile(filepath.Join("testdata", "passwords.txt"))
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(lines) != len(apachePasswords) {
		t.Fatalf("unexpected line count %d", len(lines))
	}
	for i, line := range lines {
		if got, err := DecodePassword(testSecret, line); err != nil || got != apachePasswords[i] {
			t.Errorf("password %d: got %q, %v", i, got, err)
		}
		if got, err := DecodePassword("another", line); !errors.Is(err, ErrPassword) {
			t.Errorf("password %d with the wrong secret: got %q, %v, want ErrPassword", i, got, err)
		}
	}
}

func TestPasswordRoundTrip(t *testing.T) {
	for i, want := range []string{"", "x", "fifteen bytes!!", "sixteen bytes!!!", strings.Repeat("long ", 200), "p\u00e4ss\U0001F511", "a,b:c=d\n"} {
		text, err := EncodePassword("s", want, [saltBytes + 16]byte{byte(i), 200: 9, 270: 1})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DecodePassword("s", text); err != nil || got != want {
			t.Errorf("round trip of %q: got %q, %v", want, got, err)
		}
	}
}

func TestBadPasswords(t *testing.T) {
	good, err := EncodePassword(testSecret, "x", [saltBytes + 16]byte{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ from, to, want string }{
		{"keyLength:128", "keyLength:129", "bits"},
		{"iterations:4096", "iterations:99999999", "invalid iteration count"},
		{"iterations:4096", "iterations:0", "invalid iteration count"},
		{"PBKDF2WithHmacSHA512", "MD5", "key derivation algorithm MD5"},
		{"AES/CBC/PKCS5Padding", "DES", "password cipher DES"},
		{"passwordLength:1", "passwordLength:2", "password.encoder.secret"},
		{"salt:", "salt:!", "salt"},
		{"initializationVector:", "initializationVector:AAAA", "password.encoder.secret"},
		{"encryptedPassword:", "encryptedPassword:!", "invalid field"},
		{",", ";", "invalid iteration count"},
	} {
		if _, err := DecodePassword(testSecret, strings.ReplaceAll(good, c.from, c.to)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %s instead of %s: unexpected error %v", c.to, c.from, err)
		}
	}
	if _, err := DecodePassword(testSecret, "clear text"); err == nil || strings.Contains(err.Error(), "clear text") {
		t.Errorf("clear-text password: got %v, want an error that omits the password", err)
	}
}

func FuzzDecodePassword(f *testing.F) {
	text, err := os.ReadFile(filepath.Join("testdata", "passwords.txt"))
	if err != nil {
		f.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		f.Add(line)
	}
	f.Add("a:b")
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "iterations:") && !strings.Contains(text, "iterations:4096") {
			return // large iteration counts are too slow
		}
		if got, err := DecodePassword(testSecret, text); err == nil && len(got) > len(text) {
			t.Errorf("%q is longer than %q", got, text)
		}
	})
}
