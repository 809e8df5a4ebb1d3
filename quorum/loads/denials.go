package loads

import (
	"errors"
	"maps"
	"sync"
	"time"

	"kvorum/internal/aging"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// denialRetry is how long a denial is reused if nothing in the metadata suggests that the broker would decide differently.
const denialRetry = time.Hour

// deniedError is a broker's refusal to authorize the controller's principal.
type deniedError struct{ error }

// denials remembers the brokers that have denied a query. A broker logs and audits every denial, and the balancer polls by default, so a query is
// repeated only after the ACLs have changed or the broker has restarted. It is safe for concurrent use.
type denials struct {
	mu       sync.Mutex
	byBroker map[kafka.BrokerID]denial
	// image is the latest image. All denials were received with its ACLs.
	image *image.Image
}

type denial struct {
	err   error
	epoch kafka.BrokerEpoch
	at    time.Time
	// repeated is false for the first denial, which can come from a broker that has yet to apply a new ACL.
	repeated bool
}

// expire drops the denials that may no longer apply.
func (d *denials) expire(im *image.Image, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.image == nil || !im.SameACLs(d.image) {
		d.byBroker = map[kafka.BrokerID]denial{}
	}
	d.image = im
	maps.DeleteFunc(d.byBroker, func(id kafka.BrokerID, e denial) bool {
		b := im.Broker(id)
		return b == nil || b.Epoch != e.epoch || now.Sub(e.at) >= aging.Scale(denialRetry)
	})
}

// of returns the error with which a broker has repeatedly denied a query, or nil.
func (d *denials) of(id kafka.BrokerID) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := d.byBroker[id]; e.repeated {
		return e.err
	}
	return nil
}

// note records the outcome of a query.
func (d *denials) note(b *image.Broker, err error, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, repeated := d.byBroker[b.ID]; errors.As(err, new(deniedError)) {
		d.byBroker[b.ID] = denial{err: err, epoch: b.Epoch, at: now, repeated: repeated}
	} else {
		delete(d.byBroker, b.ID)
	}
}
