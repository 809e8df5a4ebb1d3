package zk

import (
	"strings"
	"testing"
)

// TestDigestMD5 checks the example from RFC 2831.
func TestDigestMD5(t *testing.T) {
	d := digestMD5{Login: Login{"chris", "secret"}, service: "imap/elwood.innosoft.com", nonce: "OA6MHXh6VqTrRk"}
	answer, proof, err := d.respond(`realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",qop="auth",algorithm=md5-sess,charset=utf-8`)
	const want = `charset=utf-8,username="chris",realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",nc=00000001,cnonce="OA6MHXh6VqTrRk",` +
		`digest-uri="imap/elwood.innosoft.com",response=d388dad90d4bbd760a152321f2143af7,qop=auth`
	if answer != want || proof != "rspauth=ea40f60335c427b5527b84dbabcdfffd" || err != nil {
		t.Errorf("got response %s\nand proof %s, %v", answer, proof, err)
	}
}

func TestDirectives(t *testing.T) {
	got := directives(`realm="a \"b\", c=d" , realm=second,nonce=n==, qop="auth,auth-int"`)
	if got["realm"] != `a "b", c=d` || got["nonce"] != "n==" || got["qop"] != "auth,auth-int" || len(got) != 3 {
		t.Errorf("%q", got)
	}
}

func TestBadChallenges(t *testing.T) {
	for challenge, want := range map[string]string{
		"": "invalid DIGEST-MD5 challenge", "realm=x": "invalid DIGEST-MD5 challenge", `nonce=n,qop="auth-conf,auth-int"`: "use TLS",
	} {
		if _, _, err := (digestMD5{Login: Login{"a", "b"}}).respond(challenge); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", challenge, err, want)
		}
	}
}

// FuzzChallenge checks that the response to any challenge does not contain the password.
func FuzzChallenge(f *testing.F) {
	f.Add(`realm="zk-sasl-md5",nonce="x",charset=utf-8,algorithm=md5-sess`)
	f.Fuzz(func(t *testing.T, challenge string) {
		d := digestMD5{Login: Login{"kafka", "a password that is long enough"}, nonce: "n"}
		if answer, _, err := d.respond(challenge); err == nil && strings.Contains(answer, d.Password) && !strings.Contains(challenge, d.Password) {
			t.Errorf("challenge %q: response %q contains the password", challenge, answer)
		}
	})
}
