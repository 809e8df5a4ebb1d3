package history

import (
	"maps"
	"testing"
	"time"
)

func TestLifetimes(t *testing.T) {
	past, now, future := time.Unix(1, 0), time.Unix(2, 0), time.Unix(3, 0)
	got := Lifetimes{
		"live": {future, future}, "lost": {future, future}, "due": {past, future}, "expired": {past, past}, "overdue": {past, past}, "unknown": {},
	}.Check(map[string]bool{"live": true, "due": true, "overdue": true, "unknown": true}, now)
	if want := (map[string]Check{"lost": LostState, "overdue": OverdueState}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
