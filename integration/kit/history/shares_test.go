package history

import (
	"strings"
	"testing"
	"time"
)

// TestCheckShares runs the checker on valid histories and on each kind of violation.
func TestCheckShares(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(1000 + ms)) }
	delivery := func(offset int64, count int, response AckType, polled, confirmed int) Delivery {
		d := Delivery{Member: "m", At: Position{0, offset}, Count: count, Ack: response, Polled: at(polled)}
		if confirmed > 0 {
			d.Confirmed = at(confirmed)
		}
		return d
	}
	for _, c := range []struct {
		name, want string
		deliveries []Delivery
		letters    []DeadLetter
	}{
		{"valid history", "", nil, nil},
		{"accepted record is redelivered", "again", []Delivery{delivery(0, 1, Accept, 30, 40)}, nil},
		{"redelivery was already in flight", "", []Delivery{delivery(0, 1, Accept, 15, 40)}, nil},
		{"redelivery with an unconfirmed acknowledgement", "", []Delivery{delivery(0, 1, Accept, 30, 0)}, nil},
		{"late arrival of an older delivery", "", []Delivery{delivery(1, 1, Accept, 90, 95)}, nil},
		{"released record redelivered with the same count", "miscount", []Delivery{delivery(1, 2, Release, 25, 28)}, nil},
		{"delivery count above the limit", "beyond-limit", []Delivery{delivery(4, 4, Accept, 25, 28)}, nil},
		{"record is never finished", "lost", []Delivery{delivery(5, 1, NoAck, 25, 0)}, nil},
		{"rejected record is not dead-lettered", "lost-letter", []Delivery{delivery(5, 1, Reject, 25, 30)}, nil},
		{"rejected record is dead-lettered", "", []Delivery{delivery(5, 1, Reject, 25, 30)}, []DeadLetter{{Position{0, 5}, 1, true, at(40)}}},
		{"accepted record is dead-lettered", "accepted-dead", nil, []DeadLetter{{Position{0, 0}, 1, true, at(40)}}},
		{"record accepted after it was dead-lettered", "", nil, []DeadLetter{{Position{0, 0}, 1, true, at(15)}}},
		{"dead-lettered before the delivery limit", "early-death", nil, []DeadLetter{{Position{0, 3}, 2, false, at(40)}}},
		{"record past the end offset", "unwritten", []Delivery{delivery(6, 1, Accept, 25, 30)}, nil},
	} {
		h := NewShares(3)
		for _, d := range []Delivery{
			delivery(0, 1, Accept, 10, 20), delivery(1, 2, Release, 10, 20), delivery(1, 3, Accept, 30, 40),
			delivery(2, 1, Accept, 10, 0), delivery(3, 3, Release, 10, 20),
		} {
			h.Delivered(d)
		}
		for _, d := range c.deliveries {
			h.Delivered(d)
		}
		letters := append([]DeadLetter{{Position{0, 3}, 3, false, at(40)}}, c.letters...)
		ends := map[int32]int64{0: 4}
		for _, d := range append(c.deliveries, Delivery{}) {
			if d.At.Offset < 6 {
				ends[0] = max(ends[0], d.At.Offset+1)
			}
		}
		if ends[0] == 6 { // offset 4 exists as well and must be finished
			h.Delivered(delivery(4, 1, Accept, 10, 20))
		}
		got := h.Check(ends, letters)
		if (c.want == "" && len(got) != 0) || (c.want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], c.want+":"))) {
			t.Errorf("%s: want %q, got %q", c.name, c.want, got)
		}
	}
}

func TestSharesInProgress(t *testing.T) {
	h := NewShares(3)
	for i, ack := range []AckType{Release, Reject, Accept} {
		h.Delivered(Delivery{Count: i + 1, Ack: ack, Polled: time.Unix(int64(i), 0), Confirmed: time.Unix(int64(i), 1)})
		if finished, violations := h.Finished(Position{}), h.CheckRedeliveries(); finished != (ack != Release) || (violations != nil) != (ack == Accept) {
			t.Errorf("after %s: finished is %t, and the violations are %q", ack, finished, violations)
		}
	}
}
