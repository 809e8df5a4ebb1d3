package balancer

import (
	"strings"

	"kvorum/config"
	"kvorum/metadatalog/image"
	api "kvorum/protocol/balancer"
	"kvorum/quorum/controller"
)

// settings holds the balancer's configs, and derives its waiting periods and limits from them.
type settings struct {
	config.Balancer
	// ignored describes the stored balancer configs that are invalid. Controllers store broker configs without validating them.
	ignored []string

	source *image.ResourceConfig
}

// read updates the settings from the cluster-wide configs, and reports whether they have changed.
func (s *settings) read(in controller.Input) bool {
	source := in.Image.Config(image.Resource{Type: image.ResourceBroker})
	if s.IntervalMs != 0 && source == s.source {
		return false
	}
	own := map[string]string{}
	if source != nil {
		for name, value := range source.Values() {
			if strings.HasPrefix(name, "kvorum.balancer.") {
				own[name] = value
			}
		}
	}
	layers, ignored := config.NewLayers(nil, own, in.Settings.Static)
	before := *s
	*s = settings{Balancer: layers.Balancer(), ignored: ignored, source: source}
	return s.Balancer != before.Balancer || len(ignored) != len(before.ignored)
}

func (s *settings) auto() bool { return api.Mode(s.Mode) == api.ModeAuto }
func (s *settings) off() bool  { return api.Mode(s.Mode) == api.ModeOff }

// sampleMs is the interval between load reports while moves are in progress, and the delay of an evaluation after a change to the brokers.
func (s *settings) sampleMs() int64 { return min(s.IntervalMs, 5000) }

// replanMs is the delay of an evaluation after the last move of a plan.
func (s *settings) replanMs() int64 { return min(s.IntervalMs, 1000) }

// adjustMs is the shortest time between two changes of the back-off level. A change needs that long to show in the ISRs.
func (s *settings) adjustMs() int64 { return min(5*s.IntervalMs, 5000) }

// settleMs is how long a restarted broker must be in sync before the balancer assumes that no other broker's restart follows.
func (s *settings) settleMs() int64 { return 5 * s.IntervalMs }

// patienceMs limits the wait for a condition that normally ends by itself, and the average time between the outages of a flapping broker.
func (s *settings) patienceMs() int64 { return max(s.BrokerDownMs, 3*s.settleMs()) }

// pinMs is how long the balancer leaves a partition alone after an operator's reassignment.
func (s *settings) pinMs() int64 { return 10 * s.IntervalMs }

// stuckMs is the time without progress after which the balancer reports a problem. A throttled replica can be silent for Kafka's 11-second quota window.
func (s *settings) stuckMs() int64 { return max(10*s.IntervalMs, 15_000) }

// threshold is the disk usage, as a fraction, up to which a move may fill a disk.
func (s *settings) threshold() float64 { return float64(s.DiskThresholdPercent) / 100 }

// fillLimit replaces threshold for a move off a lost or decommissioned broker.
func (s *settings) fillLimit() float64 { return (s.threshold() + 1) / 2 }

// cancelLimit is the disk usage at which a move in progress is canceled. It is above fillLimit, so that a canceled move does not start again.
func (s *settings) cancelLimit() float64 { return (s.fillLimit() + 1) / 2 }
