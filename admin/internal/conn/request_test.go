package conn

import (
	"context"
	"crypto/x509"
	"fmt"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// TestUnreachableErrorHints checks that the hint matches the failure. For example, a wrong password must not suggest that no broker is running.
func TestUnreachableErrorHints(t *testing.T) {
	const runs = ": check the addresses and that a broker is running"
	for _, c := range []struct {
		failed []error
		want   string
	}{
		{[]error{fmt.Errorf("%w: Authentication failed: Invalid username or password", kerr.SaslAuthenticationFailed)},
			"authentication failed at a:1 (Authentication failed: Invalid username or password): check the username, password and SASL mechanism"},
		{[]error{fmt.Errorf("dial: %w", syscall.ECONNREFUSED), kerr.SaslAuthenticationFailed},
			"authentication failed at a:1 (connection refused), b:2 (authentication failed): check the username, password and SASL mechanism"},
		{[]error{fmt.Errorf("dial: %w", syscall.ECONNREFUSED), errController},
			"no broker is reachable at a:1 (connection refused), b:2 (this is a controller listener: use the port of a broker listener)" + runs},
		{[]error{context.DeadlineExceeded}, "no broker is reachable at a:1 (timed out)" + runs +
			"; a broker that is starting may be waiting for an active controller"},
		{[]error{errController}, "no broker is reachable at a:1 (this is a controller listener: use the port of a broker listener)"},
		{[]error{kerr.IllegalSaslState}, "no broker is reachable at a:1 (this listener does not use SASL: check security.protocol)"},
		{[]error{fmt.Errorf("not trusted: %w", x509.UnknownAuthorityError{})},
			"the TLS handshake failed at a:1 (not trusted: x509: certificate signed by unknown authority): " +
				"check the truststore, and the names and expiry of the node's certificate"},
	} {
		if got := UnreachableError([]string{"a:1", "b:2"}[:len(c.failed)], c.failed).Error(); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
