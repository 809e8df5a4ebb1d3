package admin_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
)

func TestErrorCodesMatchAtTheReleasedImportPath(t *testing.T) {
	t.Parallel()
	cluster := kvorumtest.StartCluster(t, 1)
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: 20 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	cluster.Inject(kvorumtest.Fault{Requests: []kmsg.Key{kmsg.DescribeCluster}, Error: kerr.ClusterAuthorizationFailed})
	if _, err := c.Brokers(t.Context()); codeInReleasedProgram(err) != kerr.ClusterAuthorizationFailed.Code {
		t.Errorf("got %v", err)
	}
}
