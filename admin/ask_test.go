package admin

import (
	"context"
	"crypto/x509"
	"fmt"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestWhatIsWrongAtTheDoor: who has the wrong password is not asked whether a broker runs.
func TestWhatIsWrongAtTheDoor(t *testing.T) {
	const runs = ": is one running, and are the addresses right?"
	for _, c := range []struct {
		failed []error
		want   string
	}{
		{[]error{fmt.Errorf("%w: Authentication failed: Invalid username or password", kerr.SaslAuthenticationFailed)},
			"no broker lets this client in at a:1 (Authentication failed: Invalid username or password): are the name, the password and the mechanism right?"},
		{[]error{fmt.Errorf("dial: %w", syscall.ECONNREFUSED), kerr.SaslAuthenticationFailed},
			"no broker lets this client in at a:1 (connection refused), b:2 (it does not take the login): are the name, the password and the mechanism right?"},
		{[]error{fmt.Errorf("dial: %w", syscall.ECONNREFUSED), errController},
			"no broker answers at a:1 (connection refused), b:2 (that is a controller: name the port of a broker)" + runs},
		{[]error{context.DeadlineExceeded}, "no broker answers at a:1 (no answer)" + runs + " A broker that is starting may be waiting for an active controller"},
		{[]error{errController}, "no broker answers at a:1 (that is a controller: name the port of a broker)"},
		{[]error{kerr.IllegalSaslState}, "no broker answers at a:1 (nobody logs in at this port: is security.protocol the right one for it?)"},
		{[]error{fmt.Errorf("not trusted: %w", x509.UnknownAuthorityError{})},
			"no broker answers at a:1 (not trusted: x509: certificate signed by unknown authority)"},
	} {
		if got := unreached([]string{"a:1", "b:2"}[:len(c.failed)], c.failed).Error(); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
