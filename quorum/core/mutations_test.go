package core

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// Newer request versions are rejected when they exceed the quota. Older versions succeed and are throttled. Clients and APIs without a quota are
// unaffected.
func TestMutationQuota(t *testing.T) {
	alice := "alice"
	d := image.NewDelta(image.Empty())
	if err := d.Replay(&record.ClientQuotaRecord{Entity: []record.QuotaEntity{{EntityType: "user", EntityName: &alice}},
		Key: "controller_mutation_rate", Value: 1}); err != nil {
		t.Fatal(err)
	}
	im := d.Apply(image.Position{})
	const now = 1_700_000_000_000
	for _, c := range []struct {
		name      string
		principal string
		body      kmsg.Request
		version   int16
		code      errcode.Code
		waitMs    int32
		overdraw  int
	}{
		{"strict", "User:alice", kmsg.NewPtrCreateTopicsRequest(), 6, errcode.ThrottlingQuotaExceeded, 2000, 13},
		{"permissive", "User:alice", kmsg.NewPtrCreateTopicsRequest(), 5, errcode.None, 3000, 13},
		{"strict deletion", "User:alice", kmsg.NewPtrDeleteTopicsRequest(), 5, errcode.ThrottlingQuotaExceeded, 2000, 13},
		{"permissive deletion", "User:alice", kmsg.NewPtrDeleteTopicsRequest(), 4, errcode.None, 3000, 13},
		{"strict partitions", "User:alice", kmsg.NewPtrCreatePartitionsRequest(), 3, errcode.ThrottlingQuotaExceeded, 2000, 13},
		{"permissive partitions", "User:alice", kmsg.NewPtrCreatePartitionsRequest(), 2, errcode.None, 3000, 13},
		{"other principal type", "Group:alice", kmsg.NewPtrCreateTopicsRequest(), 6, errcode.ThrottlingQuotaExceeded, 2000, 13},
		{"user without a quota", "User:bob", kmsg.NewPtrCreateTopicsRequest(), 7, errcode.None, 0, 1000},
		{"API without a quota", "User:alice", kmsg.NewPtrAlterConfigsRequest(), 2, errcode.None, 0, 1000},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMutations(quota.Window{})
			c.body.SetVersion(c.version)
			first := m.of(now, im, controller.Caller{Principal: c.principal}, c.body)
			if err := first.take(c.overdraw); err != nil {
				t.Fatal(err)
			}
			s := m.of(now, im, controller.Caller{Principal: c.principal}, c.body)
			code := errcode.None
			if err := s.take(1); err != nil {
				code = err.Code
			}
			response := c.body.ResponseKind()
			s.setThrottle(response)
			wait := int32(0)
			if r, ok := response.(kmsg.ThrottleResponse); ok {
				wait, _ = r.Throttle()
			}
			if code != c.code || wait != c.waitMs {
				t.Errorf("got %v and throttle time %d ms, want %v and %d", code, wait, c.code, c.waitMs)
			}
		})
	}
}
