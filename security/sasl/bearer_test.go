package sasl

import (
	"errors"
	"strings"
	"testing"
)

func TestBearer(t *testing.T) {
	why := errors.New("token has expired")
	check := func(token string) (Identity, error) {
		if token != "good.token" {
			return Identity{}, why
		}
		return Identity{User: "a,b"}, nil
	}
	for msg, want := range map[string]string{
		"n,,\x01auth=Bearer good.token\x01\x01":                                   "",
		"n,,\x01auth=bearer  good.token\x01\x01":                                  "",
		"n,a=a=2Cb,\x01auth=Bearer good.token\x01\x01":                            "",
		"n,,\x01auth=Bearer good.token\x01logicalCluster=lkc-1\x01pool=p\x01\x01": "",
		"n,a=c,\x01auth=Bearer good.token\x01\x01":                                `authorization id (c) that is different from the token's principal name (a,b)`,
		"n,,\x01auth=Basic good.token\x01\x01":                                    "has no bearer token",
		"n,,\x01auth=Bearer \x01\x01":                                             "has no bearer token",
		"n,,\x01pool=p\x01\x01":                                                   "has no token",
		"n,,\x01auth=Bearer good.token\x01":                                       "malformed OAUTHBEARER message",
		"n,,auth=Bearer good.token":                                               "malformed OAUTHBEARER message",
		"y,,\x01auth=Bearer good.token\x01\x01":                                   "malformed OAUTHBEARER message",
		"":                                                                        "malformed OAUTHBEARER message",
		strings.Repeat("\x01", 1<<10):                                             "malformed OAUTHBEARER message",
		"n,a==,\x01auth=Bearer good.token\x01\x01":                                "invalid SCRAM username",
	} {
		_, identity, err := (&Bearer{Check: check}).Next([]byte(msg))
		if want == "" && (err != nil || identity.User != "a,b") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%.60q: got %+v, %v; want %q", msg, identity, err, want)
		}
	}

	// A rejection takes two steps, and the cause is not sent to the client.
	b := &Bearer{Check: check}
	response, identity, err := b.Next([]byte("n,,\x01auth=Bearer another\x01\x01"))
	if last := (*PendingFailure)(nil); !errors.As(err, &last) || !errors.Is(err, why) || identity != nil || string(response) != `{"status":"invalid_token"}` {
		t.Errorf("%s, %+v, %v", response, identity, err)
	}
	_, identity, err = b.Next([]byte("\x01"))
	if rejection := (*Refusal)(nil); !errors.As(err, &rejection) || rejection.Error() != `{"status":"invalid_token"}` || !errors.Is(err, why) || identity != nil {
		t.Errorf("%+v, %v", identity, err)
	}
	if _, identity, err = b.Next([]byte("n,,\x01auth=Bearer good.token\x01\x01")); err == nil {
		t.Errorf("%+v was authenticated after a failure", identity)
	}
}
