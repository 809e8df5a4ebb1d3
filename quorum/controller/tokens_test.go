package controller

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func TestPrincipalsShareTheDelegationTokens(t *testing.T) {
	in := newWorld(t, image.MV39IV0, nil).in
	in.Settings.DelegationTokenSecret, in.Caller.MayUseTokens = []byte("secret"), true
	renewers := slices.Repeat([]string{"User:" + strings.Repeat("r", tokenUnitBytes)}, 1000)
	var records []record.Message
	for i := range maxTokens / len(renewers) {
		records = append(records, message(&record.DelegationTokenRecord{
			TokenID: strconv.Itoa(i), Owner: "User:alice", Requester: "User:mallory", Renewers: renewers,
		}))
	}
	var err error
	if in.Image, err = foldRecords(in.Image, in.NextOffset, in.NowMs, records); err != nil {
		t.Fatal(err)
	}
	for principal, want := range map[string]errcode.Code{"User:mallory": errcode.PolicyViolation, "User:alice": errcode.None} {
		in.Caller.Principal = principal
		d, res := CreateDelegationToken(in, kmsg.NewPtrCreateDelegationTokenRequest())
		if got := errcode.Code(res.ErrorCode); got != want || (len(d.Records) == 1) != (want == errcode.None) {
			t.Errorf("%s got %v with %d records, want %v", principal, got, len(d.Records), want)
		}
	}
}
