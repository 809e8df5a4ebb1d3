package console

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestDeletingAUserEndsItsLiveTailAndSession(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	setUsers := func(more string) {
		users := `PlainLoginModule required username="node" password="n" user_node="n" user_boss="b"` + more + ";"
		u.applied(u.boss.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "listener.name.plaintext.plain.sasl.jaas.config", Value: &users}}, 1))
	}
	u.allow(kadm.OpRead, kadm.NewACLs().Topics("orders"))
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, u.console+"/topics/orders/records/tail", nil)
	u.check(err)
	tail, err := u.Do(req)
	u.check(err)
	defer tail.Body.Close()
	if tail.StatusCode != http.StatusOK {
		t.Fatalf("the tail did not start: %s", tail.Status)
	}

	setUsers("")
	events, err := io.ReadAll(tail.Body)
	if u.check(err); !strings.Contains(string(events), `{"error":`) {
		t.Errorf("the tail ended without an error: %s", events)
	}
	setUsers(` user_anna="a"`)
	if status, _ := u.request(http.MethodGet, u.console+"/topics", nil); status != http.StatusForbidden {
		t.Errorf("the session of the deleted user works for its namesake: status %d", status)
	}
}
