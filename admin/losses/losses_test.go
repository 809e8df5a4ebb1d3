package losses

import (
	"strings"
	"testing"
	"time"

	"kvorum/admin/internal/conn"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/loss"
)

func TestBrokerReceivesTheChangeOfALossThatItKeeps(t *testing.T) {
	address := kvorumtest.Start(t)
	c := &conn.Cluster{Access: conn.Access{Brokers: []string{address}, Timeout: time.Minute}}
	kept := []Entry{{Loss: loss.OfAuditEvents(1, 1), address: address}}
	if err := alter(t.Context(), c, loss.ClearSubject, kept); err != nil {
		t.Errorf("clearing: %v", err)
	}
	if err := alter(t.Context(), c, loss.AcceptSubject, kept); err == nil || !strings.Contains(err.Error(), "as its subject states") {
		t.Errorf("accepting: got %v, want the broker's rejection", err)
	}
}
