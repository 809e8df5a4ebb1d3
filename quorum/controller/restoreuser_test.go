package controller

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/protocol"
	"kvorum/protocol/errcode"
)

// TestRestoreUser checks that a user is restored with the original password, and that the request cannot change the password of an existing user.
func TestRestoreUser(t *testing.T) {
	source := newCluster(t, image.MV43IV0)
	set := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	set.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsert("alice", 1, 4096)}
	d, _ := AlterUserScramCredentials(source.in, set)
	source.fold(d.Records...)
	stored := source.im.ScramCredential("alice", image.ScramSHA256)

	c := newCluster(t, image.MV43IV0)
	send := func(user string, change func(*protocol.RestoredCredential), times int) (Decision, *protocol.DocumentResponse) {
		t.Helper()
		one := protocol.RestoredCredential{Mechanism: 1, Salt: stored.Salt, StoredKey: stored.StoredKey, ServerKey: stored.ServerKey, Iterations: stored.Iterations}
		if change != nil {
			change(&one)
		}
		all := make([]protocol.RestoredCredential, times)
		for i := range all {
			all[i] = one
		}
		text, err := json.Marshal(all)
		if err != nil {
			t.Fatal(err)
		}
		return RestoreUser(c.in, protocol.NewDocumentRequest(protocol.KeyRestoreUser, user, text))
	}
	wantRejected := func(what, wantMessage string, d Decision, res *protocol.DocumentResponse) {
		t.Helper()
		if len(d.Records) > 0 || errcode.Code(res.ErrorCode) == errcode.None || res.ErrorMessage == nil || !strings.Contains(*res.ErrorMessage, wantMessage) {
			t.Errorf("%s: got %d records and %+v, want a rejection", what, len(d.Records), res)
		}
	}
	for _, bad := range []struct {
		what, user, wantMessage string
		times                   int
		change                  func(*protocol.RestoredCredential)
	}{
		{"none", "alice", "no credentials", 0, nil},
		{"duplicate", "alice", "duplicate mechanism", 2, nil},
		{"empty user name", "", "empty", 1, nil},
		{"a short key", "alice", "corrupt", 1, func(c *protocol.RestoredCredential) { c.StoredKey = c.StoredKey[1:] }},
		{"too few iterations", "alice", "corrupt", 1, func(c *protocol.RestoredCredential) { c.Iterations = 1 }},
		{"unknown", "alice", "mechanism", 1, func(c *protocol.RestoredCredential) { c.Mechanism = 9 }},
	} {
		d, res := send(bad.user, bad.change, bad.times)
		wantRejected(bad.what, bad.wantMessage, d, res)
	}
	d, res := send("alice", nil, 1)
	if errcode.Code(res.ErrorCode) != errcode.None {
		t.Fatalf("%+v", res)
	}
	c.fold(d.Records...)
	if now := c.im.ScramCredential("alice", image.ScramSHA256); now == nil || string(now.StoredKey) != string(stored.StoredKey) {
		t.Errorf("unexpected restored credential %+v", now)
	}
	d, res = send("alice", nil, 1)
	wantRejected("user exists", "the password was not changed", d, res)
}

// TestCompareCredentials checks that a comparison finds every kind of difference and writes no records.
func TestCompareCredentials(t *testing.T) {
	c := newCluster(t, image.MV43IV0)
	set := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	set.Upsertions = []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{upsert("alice", 1, 4096)}
	d, _ := AlterUserScramCredentials(c.in, set)
	c.fold(d.Records...)
	stored := c.im.ScramCredential("alice", image.ScramSHA256)
	same := protocol.RestoredCredential{Mechanism: 1, Salt: stored.Salt, StoredKey: stored.StoredKey, ServerKey: stored.ServerKey, Iterations: 4096}
	otherPassword, otherMechanism := same, same
	otherPassword.StoredKey, otherMechanism.Mechanism = stored.ServerKey, 2
	for _, test := range []struct {
		user  string
		given []protocol.RestoredCredential
		want  string
	}{
		{"alice", []protocol.RestoredCredential{same}, `[]`},
		{"alice", []protocol.RestoredCredential{otherPassword}, `["alice"]`},
		{"alice", []protocol.RestoredCredential{otherMechanism}, `["alice"]`},
		{"alice", []protocol.RestoredCredential{same, otherMechanism}, `["alice"]`},
		{"bob", []protocol.RestoredCredential{same}, `["bob"]`},
	} {
		document, err := json.Marshal(protocol.CredentialComparison{Users: map[string][]protocol.RestoredCredential{test.user: test.given}})
		if err != nil {
			t.Fatal(err)
		}
		d, res := RestoreUser(c.in, protocol.NewDocumentRequest(protocol.KeyRestoreUser, "", document))
		if len(d.Records) > 0 || string(res.Document) != test.want {
			t.Errorf("%s with %+v: got %d records and %s, want %s", test.user, test.given, len(d.Records), res.Document, test.want)
		}
	}
}
