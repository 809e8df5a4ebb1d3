package tiered

import (
	"kvorum/broker/remote/tasks"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

const (
	// sessionMs is broker.session.timeout.ms. An image counts as confirmed for half of that time.
	sessionMs = 200
	// lagMaxMs is replica.lag.time.max.ms.
	lagMaxMs = 120
)

// image is the metadata of the partition.
type image struct {
	epoch  kafka.LeaderEpoch
	leader kafka.BrokerID
	config storage.LogConfig
}

// leadership is the replication state of one leader epoch. Its ISR stops changing when the epoch ends, which limits what a deposed leader can commit.
type leadership struct {
	isr [brokerCount]bool
	// start is the first offset of the epoch. The other fields describe each follower's last fetch.
	start             kafka.Offset
	fetched, logStart [brokerCount]kafka.Offset
	caughtUpMs        [brokerCount]int64
}

// controller models the controller quorum. ISR changes are atomic here, because package sim covers that protocol.
type controller struct {
	w           *world
	outage      outage
	image       image
	leaderships []*leadership // indexed by leader epoch
}

func (c *controller) current() *leadership { return c.leaderships[c.image.epoch] }

// reaches reports whether a broker can exchange requests with the active controller.
func (c *controller) reaches(b *broker) bool { return !c.outage.active() && !b.noController.active() }

// alive reports whether a broker is unfenced. A dead broker is fenced immediately, and a running broker only after its session has expired.
func (c *controller) alive(b *broker) bool { return b.up() && c.w.Now-b.confirmedMs < sessionMs }

// step replaces a fenced leader.
func (c *controller) step() {
	w := c.w
	if c.outage.active() || c.image.leader != kafka.NoLeader && c.alive(w.brokers[c.image.leader]) || !w.Chance(3) {
		return
	}
	var isr [brokerCount]bool
	var clean, unclean []kafka.BrokerID
	for _, b := range w.brokers {
		if isr[b.id] = c.alive(b) && c.current().isr[b.id]; isr[b.id] {
			clean = append(clean, b.id)
		} else if c.alive(b) {
			unclean = append(unclean, b.id)
		}
	}
	switch {
	case len(clean) > 0:
		w.Event("clean election")
		c.elect(pick(w, clean...), isr)
	case len(unclean) > 0 && w.plan.Unclean:
		leader := pick(w, unclean...)
		isr[leader] = true
		w.Event("unclean election")
		c.elect(leader, isr)
		w.oracle.uncleanElection(c.image.epoch)
	}
}

func (c *controller) elect(leader kafka.BrokerID, isr [brokerCount]bool) {
	now := c.w.Now
	c.image.epoch, c.image.leader = c.image.epoch+1, leader
	c.leaderships = append(c.leaderships, &leadership{isr: isr, caughtUpMs: [brokerCount]int64{now, now, now}})
	c.w.oracle.epochs = append(c.w.oracle.epochs, epochFacts{tiered: c.image.config.Tiered})
	c.w.Tracef("epoch %d has leader %d and ISR %v", c.image.epoch, leader, isr)
}

func (c *controller) configure(config storage.LogConfig) {
	if c.image.config = config; config.Tiered && c.image.epoch >= 0 {
		c.w.oracle.epochs[c.image.epoch].tiered = true
	}
	c.w.Tracef("config: tiered %t, held %t, %+v", config.Tiered, config.Held, tasks.PolicyOf(config))
}

// unregister removes a broker that is about to lose data from the ISR. It returns false if that would require an election that the plan forbids.
func (c *controller) unregister(b *broker) bool {
	isr := c.current().isr
	if isr[b.id] = false; isr == [brokerCount]bool{} && !c.w.plan.Unclean {
		return false
	}
	leader := c.image.leader
	if leader == b.id {
		leader = kafka.NoLeader
	}
	c.elect(leader, isr)
	b.registered = false
	return true
}

// alterISR applies a leader's ISR change, unless the leader is deposed or cannot reach the controller.
func (c *controller) alterISR(leader *broker, follower kafka.BrokerID, inSync bool) {
	if isr := &c.current().isr; c.reaches(leader) && leader.image.epoch == c.image.epoch && isr[follower] != inSync {
		isr[follower] = inSync
		c.w.Tracef("the ISR is %v", *isr)
	}
}
