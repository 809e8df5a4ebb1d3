package deletion

import "testing"

func TestSharedWith(t *testing.T) {
	byDefault, byTopic := Policy{10, 100, Defaults{10, 100, true}}, Policy{10, 100, Defaults{Unlimited, Unlimited, false}}
	for _, c := range []struct {
		own       Policy
		other     Defaults
		ms, bytes int64
	}{
		{byDefault, Defaults{5, 100, true}, 10, 100},
		{byDefault, Defaults{20, 50, true}, 20, 100},
		{byDefault, Defaults{Unlimited, 200, true}, Unlimited, 200},
		{byDefault, Defaults{10, 100, false}, Unlimited, Unlimited},
		{byTopic, Defaults{20, Unlimited, false}, 10, 100},
	} {
		if got := c.own.SharedWith(c.other); got.Ms != c.ms || got.Bytes != c.bytes || !c.other.Accepts(got.Basis) {
			t.Errorf("%+v shared with %+v: got %+v", c.own, c.other, got)
		}
	}
}
