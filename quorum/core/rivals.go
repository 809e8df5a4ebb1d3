package core

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/quorum/controller"
)

// A registration is also rejected as a duplicate after every crash, until the previous session expires. Only a later heartbeat of the registered process
// shows that two processes are running.

const (
	// rivalGraceMs covers a heartbeat that was in flight when its process exited.
	rivalGraceMs = 1_000
	// rivalTimeoutMs is how long a rival counts after its last attempt. Apache Kafka retries at least every 4.5 seconds.
	rivalTimeoutMs = 10_000
)

// rival is a process that tries to register with the ID of a registered broker.
type rival struct {
	// against is the epoch of that broker.
	against         kafka.BrokerEpoch
	sinceMs, lastMs int64
	host            string
	// clone is true if the process claims a directory of that broker.
	clone bool
}

// rivals holds the soft state of the active controller about duplicate broker IDs. It has at most one entry for each registered broker.
type rivals struct {
	rejected map[kafka.BrokerID]rival
	// confirmed maps a broker to the host of its rival. It is published and never modified.
	confirmed map[kafka.BrokerID]string
	// clones has the confirmed rivals that claim a directory of their broker.
	clones map[kafka.BrokerID]string
}

// noteRival records a registration that was rejected as a duplicate.
func (c *Core) noteRival(req *kmsg.BrokerRegistrationRequest, host string) {
	id := kafka.BrokerID(req.BrokerID)
	r, known := c.rivals.rejected[id]
	if b := c.pending.Broker(id); !known || r.against != b.Epoch {
		r = rival{against: b.Epoch, sinceMs: c.now, host: host, clone: controller.SharesDirectory(b, req)}
	}
	r.lastMs = c.now
	if c.rivals.rejected == nil {
		c.rivals.rejected = map[kafka.BrokerID]rival{}
	}
	c.rivals.rejected[id] = r
}

// judgeRivals runs after each accepted heartbeat. It confirms the rival of that broker, and forgets those that have stopped or won.
func (c *Core) judgeRivals(alive kafka.BrokerID) {
	if len(c.rivals.rejected) == 0 {
		return
	}
	confirmed := map[kafka.BrokerID]string{}
	c.rivals.clones = map[kafka.BrokerID]string{}
	for id, r := range c.rivals.rejected {
		_, known := c.rivals.confirmed[id]
		switch b := c.pending.Broker(id); {
		case b == nil || b.Epoch != r.against || c.now >= r.lastMs+rivalTimeoutMs:
			delete(c.rivals.rejected, id)
		case known, id == alive && c.now >= r.sinceMs+rivalGraceMs:
			confirmed[id] = r.host
			if r.clone {
				c.rivals.clones[id] = r.host
			}
		}
	}
	if !maps.Equal(confirmed, c.rivals.confirmed) {
		c.rivals.confirmed = confirmed
		c.changed = true
	}
}
