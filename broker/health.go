package broker

import (
	"time"

	"kvorum/broker/lifecycle/core"
	"kvorum/internal/kafka"
)

// Health is a broker's report on its own health.
type Health struct {
	State string `json:"state"`
	// Alive reports whether the lifecycle loop is making progress. NotReady lists the reasons why the broker is not fully serving. It is empty if the
	// broker is ready.
	Alive    bool     `json:"alive"`
	NotReady []string `json:"not_ready,omitempty"`
	Fenced   bool     `json:"fenced"`
	// Offset is the last metadata log offset that the broker has applied.
	Offset kafka.Offset `json:"metadata_offset"`
	// SecondsSinceController is the time since an active controller last responded to a heartbeat, or -1 if none has responded yet.
	SecondsSinceController float64 `json:"seconds_since_controller"`
	OfflineDirectories     int     `json:"offline_log_directories"`
	// Unconfirmed reports whether the broker started without a controller, serves from its local copy of the metadata log, and has not reached a
	// controller since.
	Unconfirmed bool `json:"unconfirmed_metadata"`
}

// stallTimeout is how long the lifecycle loop may be inactive before it is considered stalled. The loop normally runs once per
// broker.heartbeat.interval.ms, which defaults to 2 s.
const stallTimeout = 60 * time.Second

// Health returns the broker's current health. It is safe for concurrent use.
func (b *Broker) Health() Health {
	im := b.visible.Load()
	h := Health{
		State: b.State().String(), Offset: im.At().Offset, Fenced: true, OfflineDirectories: len(b.cfg.Node.LogDirs) - len(b.dirs.Online()),
	}
	if own := im.Broker(kafka.BrokerID(b.cfg.Node.ID)); own != nil && own.Epoch == b.registrar.Epoch() {
		h.Fenced = own.Fenced
	}
	lastStep, lastResponse := b.registrar.LastStepAt(), b.registrar.LastResponseAt()
	h.Alive = lastStep.IsZero() || time.Since(lastStep) < stallTimeout // the loop has not started yet, or is making progress
	h.SecondsSinceController = -1
	if !lastResponse.IsZero() {
		h.SecondsSinceController = time.Since(lastResponse).Seconds()
	}
	h.Unconfirmed = b.replicas.Unconfirmed()
	switch state := b.State(); {
	case b.registrar.Decommissioned():
		h.NotReady = append(h.NotReady, "the broker was decommissioned")
	case state != core.Running:
		h.NotReady = append(h.NotReady, "the broker is "+h.State)
		if why := b.waitReason.Load(); why != nil && lastResponse.IsZero() {
			h.NotReady = append(h.NotReady, "no controller has responded yet, and the broker cannot serve without one: "+*why)
		}
	case h.Fenced:
		h.NotReady = append(h.NotReady, "the controller has fenced the broker")
	}
	if !h.Alive {
		h.NotReady = append(h.NotReady, "the broker's lifecycle loop has stalled")
	}
	return h
}
