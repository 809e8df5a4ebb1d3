package balancer

import (
	"maps"
	"slices"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
)

// flapOutages is the number of outages in quick succession that makes a broker count as flapping.
const flapOutages = 3

// brokerHistory records when each registered broker went down and returned. The image has only the current state.
type brokerHistory struct {
	image   *image.Image
	brokers map[kafka.BrokerID]*uptime
}

// uptime is the history of one broker.
type uptime struct {
	epoch  kafka.BrokerEpoch
	active bool
	// established is false for a new broker that has not been active yet. Its first start is not a restart.
	established bool
	// downMs is when this process first saw the broker inactive. Time before the process started does not count, so that no broker is declared lost
	// just after the whole cluster was stopped.
	downMs int64
	// returnedMs is when the broker became active again, or 0. catchingUp is true from then until it is seen in all of its ISRs, and laggingMs is when it
	// was last seen outside an ISR during that time.
	returnedMs, laggingMs int64
	catchingUp            bool
	// leftMs is when the balancer last removed a replica from the broker, or 0.
	leftMs int64
	// dirs holds the registered log directories, and dirsChangedMs is when this process first saw them.
	dirs          []kafka.DirectoryID
	dirsChangedMs int64
	// outagesMs holds the starts of the latest outages, latest first.
	outagesMs [flapOutages]int64
}

// observe updates the history from an image, and reports whether the registrations may have changed. changedMs is the time of the image, because a
// controller that replays its log must not take old restarts for recent ones.
func (h *brokerHistory) observe(nowMs, changedMs int64, im *image.Image) bool {
	before := h.image
	if h.image = im; before != nil && im.SameBrokers(before) {
		return false
	}
	if h.brokers == nil {
		h.brokers = map[kafka.BrokerID]*uptime{}
	}
	maps.DeleteFunc(h.brokers, func(id kafka.BrokerID, _ *uptime) bool { return im.Broker(id) == nil })
	for b := range im.Brokers() {
		u := h.brokers[b.ID]
		if u == nil {
			h.brokers[b.ID] = &uptime{epoch: b.Epoch, active: b.Active(), established: b.Active(), downMs: nowMs, dirs: b.Directories, dirsChangedMs: nowMs}
			continue
		}
		if !slices.Equal(u.dirs, b.Directories) {
			u.dirs, u.dirsChangedMs = b.Directories, nowMs
		}
		if u.active && (!b.Active() || b.Epoch != u.epoch) {
			copy(u.outagesMs[1:], u.outagesMs[:])
			u.active, u.downMs, u.outagesMs[0] = false, nowMs, changedMs
		}
		u.established = u.established || b.Epoch != u.epoch
		if !u.active && b.Active() && u.established {
			u.returnedMs, u.catchingUp = changedMs, true
		}
		u.epoch, u.active, u.established = b.Epoch, b.Active(), u.established || b.Active()
	}
	return true
}

// trackCatchUp notes whether a broker was outside an ISR in an image that has the given registration. Only the catch-up after a return prolongs the
// wait. A replica that leaves an ISR later, or after the wait has ended, is no sign of a restart.
func (u *uptime) trackCatchUp(nowMs int64, seen *image.Broker, lagging bool, s *settings) {
	if !u.catchingUp || !seen.Active() || seen.Epoch != u.epoch {
		return
	}
	if u.catchingUp = lagging && nowMs < u.settledMs(s); u.catchingUp {
		u.laggingMs = nowMs
	}
}

// settledMs returns when the wait after the broker's last return ends, or 0 if it has not restarted.
func (u *uptime) settledMs(s *settings) int64 {
	if u.returnedMs == 0 {
		return 0
	}
	if u.laggingMs > u.returnedMs {
		return min(u.laggingMs, u.returnedMs+s.patienceMs()) + s.settleMs()
	}
	return u.returnedMs + s.settleMs()
}

// flapping reports whether the broker's latest outages came in quick succession.
func (u *uptime) flapping(s *settings) bool {
	first := u.outagesMs[flapOutages-1]
	return first != 0 && u.outagesMs[0]-first <= (flapOutages-1)*s.patienceMs()
}

// recordDeparture notes that the balancer has removed a replica from each of the brokers.
func (h *brokerHistory) recordDeparture(nowMs int64, brokers []kafka.BrokerID) {
	for _, id := range brokers {
		if u := h.brokers[id]; u != nil {
			u.leftMs = nowMs
		}
	}
}

// leftSince returns the brokers from which the balancer has removed a replica after a time, in any order.
func (h *brokerHistory) leftSince(ms int64) (brokers []kafka.BrokerID) {
	for id, u := range h.brokers {
		if u.leftMs > max(ms, 0) {
			brokers = append(brokers, id)
		}
	}
	return brokers
}
