package unstable

import (
	"strings"
	"testing"
)

func TestCatchDistinguishesRuntimeErrors(t *testing.T) {
	t.Parallel()
	var empty []int
	for _, c := range []struct {
		run     func()
		message string
		bug     bool
	}{
		{func() {}, "", false},
		{func() { panic("corrupt log") }, "corrupt log", false},
		{func() { _ = empty[len(t.Name())] }, "index out of range", true},
	} {
		message, bug := "", false
		func() {
			defer Catch(func(cause error, isBug bool) { message, bug = cause.Error(), isBug })
			c.run()
		}()
		if !strings.Contains(message, c.message) || (message == "") != (c.message == "") || bug != c.bug {
			t.Errorf("got %q and bug=%v, want %q and bug=%v", message, bug, c.message, c.bug)
		}
	}
}
