package history

import (
	"strings"
	"testing"
	"time"
)

func TestOwners(t *testing.T) {
	at := func(µs int64) time.Time { return time.UnixMicro(µs) }
	for _, c := range []struct {
		what string
		do   func(*Owners)
		want string
	}{
		{"consecutive owners", func(o *Owners) {
			o.Assigned("a", at(1), 0)
			o.Released("a", at(5), 0, false)
			o.Assigned("b", at(5), 0)
		}, ""},
		{"assigned before revocation", func(o *Owners) {
			o.Assigned("b", at(4), 0)
			o.Assigned("a", at(1), 0)
			o.Released("a", at(5), 0, false)
		}, "two-owners: partition 0 was assigned to b at 00:00:00.000004 while a owned it from 00:00:00.000001 to 00:00:00.000005"},
		{"never revoked", func(o *Owners) { o.Assigned("a", at(1), 3); o.Assigned("b", at(9), 3) },
			"two-owners: partition 3 was assigned to b at 00:00:00.000009 while a owned it from 00:00:00.000001 to the end"},
		{"loss reported after reassignment", func(o *Owners) {
			o.Assigned("a", at(1), 0)
			o.Assigned("b", at(4), 0)
			o.Released("a", at(5), 0, true)
		}, ""},
		{"everything released", func(o *Owners) {
			o.Assigned("a", at(1), 0)
			o.Assigned("a", at(1), 1)
			o.Assigned("b", at(4), 1)
			o.ReleasedAll("a", at(5), false)
			o.Assigned("b", at(6), 0)
		}, "two-owners: partition 1 was assigned to b at 00:00:00.000004 while a owned it from 00:00:00.000001 to 00:00:00.000005"},
		{"different partitions", func(o *Owners) { o.Assigned("a", at(1), 0); o.Assigned("b", at(2), 1) }, ""},
	} {
		o := NewOwners()
		c.do(o)
		if got := strings.Join(o.Check(), "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.what, got, c.want)
		}
	}
}
