package metadatalog_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/describe"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestDelegationTokens(t *testing.T) {
	var records []record.Message
	token := func(id, owner, requester string, renewers ...string) {
		records = append(records, record.Message{Record: &record.DelegationTokenRecord{
			TokenID: id, Owner: owner, Requester: requester, Renewers: renewers, MaxTimestamp: 5, ExpirationTimestamp: 4,
		}})
	}
	token("1", "User:a", "User:a")
	token("2", "User:b", "User:a", "User:c")
	token("3", "User:c", "User:c")
	im, err := image.Fold(image.Empty(), 0, 1, 1, records)
	if err != nil {
		t.Fatal(err)
	}
	secret := []byte("secret")
	owner := func(name string) kmsg.DescribeDelegationTokenRequestOwner {
		return kmsg.DescribeDelegationTokenRequestOwner{PrincipalType: "User", PrincipalName: name}
	}
	for _, c := range []struct {
		principal string
		owners    []kmsg.DescribeDelegationTokenRequestOwner
		may       string // the only authorized operation, resource type and name, or "all"
		want      string
	}{
		{"User:a", nil, "", "1 2"},
		{"User:c", nil, "", "2 3"},
		{"User:c", []kmsg.DescribeDelegationTokenRequestOwner{owner("b")}, "", "2"},
		{"User:c", []kmsg.DescribeDelegationTokenRequestOwner{}, "all", ""},
		{"User:x", nil, "", ""},
		{"User:x", nil, "DESCRIBE DELEGATION_TOKEN 3", "3"},
		{"User:x", nil, "DESCRIBE_TOKENS USER User:b", "2"},
		{"User:x", nil, "all", "1 2 3"},
	} {
		req := kmsg.NewPtrDescribeDelegationTokenRequest()
		req.Version, req.Owners = 3, c.owners
		reader := describe.TokenReader{Principal: c.principal, May: func(o kmsg.ACLOperation, r kmsg.ACLResourceType, name string) bool {
			return c.may == "all" || c.may == strings.Join([]string{o.String(), r.String(), name}, " ")
		}}
		var got []string
		for _, d := range describe.DelegationTokens(im, secret, reader, req).TokenDetails {
			got = append(got, d.TokenID)
			if !bytes.Equal(d.HMAC, image.TokenHMAC(secret, d.TokenID)) {
				t.Errorf("token %s has the wrong HMAC", d.TokenID)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s, owners %v: got %v, want %s", c.principal, c.owners, got, c.want)
		}
		if res := describe.DelegationTokens(im, nil, reader, req); res.ErrorCode != int16(errcode.DelegationTokenAuthDisabled) || res.TokenDetails != nil {
			t.Errorf("response without a secret: %+v", res)
		}
	}
}
