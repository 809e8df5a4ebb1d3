package kubernetes

import (
	"strings"
	"testing"
	"time"

	"kvorum/admin"
	"kvorum/broker/kvorumtest"
)

// fourBrokers is a StatefulSet with the brokers 1 to 4.
var fourBrokers = map[string]string{
	"/apis/apps/v1/namespaces/kafka/statefulsets/b": `{"spec": {"replicas": 4, "ordinals": {"start": 1}, "selector": {"matchLabels": {"layout": "old"}}}}`,
}

func TestDrainDoesNotConnectUnlessABrokerIsRemoved(t *testing.T) {
	flags := serveAPI(t, fourBrokers) + " -b invalid"
	for _, args := range []string{"--statefulset b --replicas 4 --selector layout=old", "--statefulset b --replicas 5", "--statefulset new --replicas 1"} {
		if out, err := run(t, "drain "+args+flags); err != nil || out != "no broker to drain\n" {
			t.Errorf("%s printed %q: %v", args, out, err)
		}
	}
	if _, err := run(t, "drain --statefulset b --replicas 4 --selector layout=new"+flags); err == nil || !strings.Contains(err.Error(), `from "old" to "new"`) {
		t.Errorf("a changed layout returned %v", err)
	}
}

func TestDrainEmptiesAndCordonsTheRemovedBrokers(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	cluster := kvorumtest.StartCluster(t, 4, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 8, Replicas: 2}))
	c, err := admin.Connect(t.Context(), admin.Access{Brokers: []string{cluster.Bootstrap}, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	drain := "drain --statefulset b -b " + cluster.Bootstrap + serveAPI(t, fourBrokers)
	finish := "finish-scaling --statefulset b --first-id 1 --replicas 4 -b " + cluster.Bootstrap
	// leaving counts the replicas on brokers 3 and 4.
	leaving := func() int {
		t.Helper()
		info, err := c.Info(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return info.Brokers[2].Replicas + info.Brokers[3].Replicas
	}
	check := func(after string, replicas, cordoned int) {
		t.Helper()
		dirs, err := c.LogDirs(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		gotCordoned := 0
		for _, d := range dirs {
			if d.Cordoned {
				gotCordoned++
			}
		}
		if got := leaving(); got != replicas || gotCordoned != cordoned {
			t.Fatalf("after %s: got %d replicas and %d cordoned brokers, want %d and %d", after, got, gotCordoned, replicas, cordoned)
		}
	}
	must := func(args string) {
		t.Helper()
		if _, err := run(t, args); err != nil {
			t.Fatal(err)
		}
	}

	before := leaving()
	if _, err := run(t, drain+" --replicas 1"); err == nil || !strings.Contains(err.Error(), "orders") {
		t.Fatalf("a drain below the replication factor returned %v", err)
	}
	must(drain + " --replicas 2 --dry-run")
	check("a rejected drain and a dry run", before, 0)

	if err := c.AlterBrokerConfigs(t.Context(), 3, map[string]string{cordonConfig: "*"}, nil, false); err != nil {
		t.Fatal(err)
	}
	must(drain + " --replicas 2")
	must(finish + " --dry-run")
	check("the drain", 0, 2)

	must(finish)
	check("an abandoned scale-down, which keeps the operator's cordon", 0, 1)
}

func TestOnlyPodsBeyondTheStatefulSetAreUnregistered(t *testing.T) {
	f := finishFlags{scaleFlags{statefulSet: "b", replicas: 3}, 100}
	for _, c := range []struct {
		id      int32
		host    string
		removed bool
	}{{102, "b-102.nodes", false}, {103, "b-103.nodes", true}, {103, "vm.example.com", false}, {104, "b-1040.nodes", false}} {
		if got := f.removed(&admin.BrokerInfo{ID: c.id, Host: c.host}); got != c.removed {
			t.Errorf("broker %d at %s: removed is %v", c.id, c.host, got)
		}
	}
}
