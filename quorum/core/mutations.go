package core

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/listener/quota"
	"kvorum/metadatalog/image"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
)

// mutations enforces controller_mutation_rate (KIP-599), the number of partitions that a client may create or delete per second. It keeps a token
// bucket for each user and client ID with a quota. As in Apache Kafka, this is soft state of the active controller, so a new active controller starts
// with full buckets.
type mutations struct {
	quotas *quota.Quotas
	limits *image.Image // the image whose quotas are in effect; nil before first use
}

func newMutations(w quota.Window) mutations {
	if w == (quota.Window{}) {
		w = quota.DefaultWindow
	}
	return mutations{quotas: quota.New(w)}
}

// strictSince maps each API to the first version in which mutations over the quota are rejected. Older clients do not know the error code, so their
// mutations succeed and the client is throttled afterward (ControllerMutationQuotaManager.newQuotaFor).
var strictSince = map[int16]int16{
	kmsg.CreateTopics.Int16():     6,
	kmsg.DeleteTopics.Int16():     5,
	kmsg.CreatePartitions.Int16(): 3,
}

// quotaCharge tracks one request's use of its client's quota.
type quotaCharge struct {
	quotas       *quota.Quotas // nil if the API has no mutation quota
	user, client string
	strict       bool
	now          time.Time
	wait         time.Duration
}

// of returns a new quotaCharge for a request.
func (m *mutations) of(nowMs int64, im *image.Image, caller controller.Caller, body kmsg.Request) *quotaCharge {
	since, ok := strictSince[body.Key()]
	if !ok {
		return &quotaCharge{}
	}
	if m.limits == nil || !m.limits.SameClientQuotas(im) {
		m.quotas.Publish(quota.FromImage(im))
		m.limits = im
	}
	_, user, _ := strings.Cut(caller.Principal, ":") // ignore the principal type
	return &quotaCharge{quotas: m.quotas, user: user, client: caller.ClientID, strict: body.GetVersion() >= since, now: time.UnixMilli(nowMs)}
}

// take implements controller.Input.Mutate.
func (s *quotaCharge) take(partitions int) *errcode.Error {
	if s.quotas == nil {
		return nil
	}
	wait, allowed := s.quotas.Mutate(s.user, s.client, partitions, s.strict, s.now)
	s.wait = max(s.wait, wait)
	if !allowed {
		return errcode.New(errcode.ThrottlingQuotaExceeded, "%s", errcode.ThrottlingQuotaExceeded.Message())
	}
	return nil
}

// setThrottle sets the throttle time in the response.
func (s *quotaCharge) setThrottle(response kmsg.Response) {
	if t, ok := response.(kmsg.SetThrottleResponse); ok && s.wait > 0 {
		t.SetThrottle(int32(min(s.wait.Milliseconds(), 1<<31-1)))
	}
}
