package partitions

import (
	"fmt"
	"slices"
	"time"

	"kvorum/admin/reassign"
	"kvorum/cmd/kvorum/internal/output"
)

// reassignProgress tracks the progress of a set of reassignments.
type reassignProgress struct {
	at map[string]int // index into bytes, by partition name
	// bytes is the total that each reassignment copies, as far as it is known.
	bytes      []int64
	rateWindow rateWindow
}

func newReassignProgress(moves []reassign.Move) *reassignProgress {
	c := &reassignProgress{at: map[string]int{}}
	for i, m := range moves {
		c.at[output.PartitionName(m.Topic, m.Partition)] = i
		c.bytes = append(c.bytes, max(m.Bytes, 0)*int64(len(m.New())))
	}
	return c
}

// own filters out the reassignments that this command did not start.
func (c *reassignProgress) own(moving []reassign.Moving) []reassign.Moving {
	return slices.DeleteFunc(moving, func(m reassign.Moving) bool {
		_, ok := c.at[output.PartitionName(m.Topic, m.Partition)]
		return !ok
	})
}

// line returns the progress line. left lists the reassignments in progress, and later lists those that have not started.
func (c *reassignProgress) line(left []reassign.Moving, later []reassign.Move, now time.Time) string {
	missing := int64(0)
	for _, m := range later {
		missing += c.bytes[c.at[output.PartitionName(m.Topic, m.Partition)]]
	}
	for _, m := range left {
		if m.Bytes >= 0 {
			c.bytes[c.at[output.PartitionName(m.Topic, m.Partition)]] = m.Bytes // partitions grow while they are copied
			missing += m.Bytes - m.Copied
		}
	}
	all := int64(0)
	for _, n := range c.bytes {
		all += n
	}
	of := int64(len(c.bytes))
	moved := of - int64(len(left)+len(later))
	if all == 0 {
		return fmt.Sprintf("%s %d of %s reassigned", output.ProgressBar(moved, of), moved, output.PartitionCount(int(of)))
	}
	text := fmt.Sprintf("%s %d of %s reassigned, %s of %s", output.ProgressBar(all-missing, all), moved, output.PartitionCount(int(of)),
		output.Bytes(all-missing), output.Bytes(all))
	if perSecond := c.rateWindow.add(now, all-missing); perSecond >= 1 {
		left := time.Duration(float64(missing) / perSecond * float64(time.Second))
		text += fmt.Sprintf(", %s/s, %v left", output.Bytes(int64(perSecond)), left.Round(time.Second))
	}
	return text
}

// copiedText returns the amount of data that the reassignments copied and the throughput, or "" if the size is unknown.
func copiedText(moves []reassign.Move, took time.Duration) string {
	all := int64(0)
	for _, m := range moves {
		n := int64(len(m.New()))
		if n > 0 && m.Bytes < 0 {
			return ""
		}
		all += n * m.Bytes
	}
	if all <= 0 {
		return ""
	}
	return fmt.Sprintf(": %s, %s/s", output.Bytes(all), output.Bytes(int64(float64(all)/took.Seconds())))
}

// rateWindow computes the rate of an increasing counter over a sliding window. A changed throttle shows up quickly, while individual fetches are smoothed
// out.
type rateWindow struct {
	times  []time.Time
	counts []int64
}

// rateWindowLength is the length of the window. Throttled replicas fetch in bursts, which would make the rate jump in a shorter window.
const rateWindowLength = 20 * time.Second

// add records a sample and returns the rate per second, or 0 if there are too few samples.
func (p *rateWindow) add(now time.Time, count int64) float64 {
	for len(p.times) > 1 && now.Sub(p.times[0]) > rateWindowLength {
		p.times, p.counts = p.times[1:], p.counts[1:]
	}
	p.times, p.counts = append(p.times, now), append(p.counts, count)
	took := now.Sub(p.times[0]).Seconds()
	if took <= 0 {
		return 0
	}
	return float64(count-p.counts[0]) / took
}
