package helm

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"

	"kvorum/admin"
)

const (
	install = "helm install kvorum $CHART --timeout 5m "
	upgrade = "helm upgrade kvorum $CHART --timeout 5m --reset-then-reuse-values "
	// orders is the number of records in the topic "orders".
	orders = 600
)

// awaitRollout waits until all pods are up to date and ready, and the scaling job is complete.
func (k *kubernetes) awaitRollout() {
	k.Helper()
	k.until(func() error {
		var sets, jobs struct {
			Items []struct {
				Metadata struct {
					Name       string
					Generation int
					Labels     map[string]string
				}
				Spec   struct{ Replicas int }
				Status struct{ ObservedGeneration, Replicas, ReadyReplicas, UpdatedReplicas, Succeeded int }
			}
		}
		k.must(k.call("GET", "/apis/apps/v1/namespaces/"+namespace+"/statefulsets", nil, &sets))
		k.must(k.call("GET", "/apis/batch/v1/namespaces/"+namespace+"/jobs?labelSelector=app.kubernetes.io/component=finish-scaling", nil, &jobs))
		for _, s := range sets.Items {
			if got, n := s.Status, s.Spec.Replicas; got.ObservedGeneration != s.Metadata.Generation || got.Replicas != n || got.ReadyReplicas != n ||
				got.UpdatedReplicas != n {
				return fmt.Errorf("StatefulSet %s has status %+v", s.Metadata.Name, got)
			}
		}
		for _, j := range jobs.Items {
			if j.Status.Succeeded == 0 {
				return fmt.Errorf("job %s is not complete", j.Metadata.Name)
			}
		}
		return nil
	})
}

// pod returns the current pod whose name starts with prefix.
func (k *kubernetes) pod(prefix string) (found *pod) {
	k.Helper()
	k.until(func() error {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, p := range k.pods {
			if strings.HasPrefix(p.Metadata.Name, prefix) && p.ctx.Err() == nil {
				found = p
				return nil
			}
		}
		return fmt.Errorf("no pod %s", prefix)
	})
	return found
}

// awaitLog waits until the main container of the pod has logged want.
func (k *kubernetes) awaitLog(prefix, want string) {
	k.Helper()
	k.until(func() error {
		p := k.pod(prefix)
		if text, _ := os.ReadFile(p.log(p.Spec.Containers[0].Name)); !strings.Contains(string(text), want) {
			return fmt.Errorf("the log of %s does not contain %q:\n%s", p.Metadata.Name, want, text)
		}
		return nil
	})
}

// kvorum runs a command in a pod, with the profile that the chart provides.
func (p *pod) kvorum(command string) string {
	p.k.Helper()
	out, err := p.exec("", strings.Fields(command)...)
	p.k.must(err)
	return out
}

// runNotes runs the commands that `helm install` prints, and returns their output. `kubectl exec` needs a kubelet, so it runs those commands directly.
func (k *kubernetes) runNotes(notes string) (output string) {
	k.Helper()
	for line := range strings.Lines(notes) {
		line = strings.TrimSpace(line)
		before, command, isExec := strings.Cut(line, " -c kvorum -- kvorum ")
		switch words := strings.Fields(before); {
		case isExec:
			input := ""
			if words[0] == "echo" {
				input = words[1] + "\n"
			}
			out, err := k.pod(words[len(words)-1]).exec(input, strings.Fields(command)...)
			k.must(err)
			output += out
		case strings.HasPrefix(line, "kubectl ") && !strings.Contains(line, "port-forward"):
			output += k.sh(line + map[bool]string{true: " --timeout 5m"}[strings.Contains(line, "rollout status")])
		}
	}
	return output
}

func orderRecords() (records []string) {
	for i := range orders {
		records = append(records, fmt.Sprintf("order-%04d", i))
	}
	return records
}

// runner runs kvorum in a pod or outside the cluster.
type runner func(input string, args ...string) (string, error)

// produceOrders creates a topic and produces records to each of its 12 partitions.
func (k *kubernetes) produceOrders(run runner, topic string, options ...string) {
	k.Helper()
	_, err := run("", append([]string{"topic", "create", topic, "--partitions", "12"}, options...)...)
	k.must(err)
	input := ""
	for _, record := range orderRecords() {
		input += record + " " + record + "\n"
	}
	_, err = run(input, "topic", "produce", topic, "--format", "%k %v\n")
	k.must(err)
}

// checkOrders checks that a topic has exactly the records of produceOrders.
func (k *kubernetes) checkOrders(run runner, topic string) {
	k.Helper()
	out, err := run("", "topic", "consume", topic, "--offset", ":end", "--format", "%v\n")
	k.must(err)
	if got := slices.Sorted(slices.Values(strings.Fields(out))); !slices.Equal(got, orderRecords()) {
		k.Fatalf("topic %s has %d records, want the %d that were produced: %.200s", topic, len(got), orders, out)
	}
}

// brokers returns the registered brokers.
func (p *pod) brokers() (brokers []admin.BrokerInfo) {
	p.k.Helper()
	p.k.must(json.Unmarshal([]byte(p.kvorum("cluster brokers -o json")), &brokers))
	return brokers
}

// checkBrokers checks that the cluster is healthy and has exactly the given brokers, each in the rack of its pod's node.
func (p *pod) checkBrokers(want ...int32) {
	p.k.Helper()
	p.k.until(func() error {
		_, err := p.exec("", "cluster", "health")
		return err
	})
	var got []int32
	for _, b := range p.brokers() {
		got = append(got, b.ID)
		if node := p.k.pod(fmt.Sprintf("kvorum-broker-%d", b.ID)).Spec.NodeName; b.Rack != strings.Replace(node, "node", "zone", 1) {
			p.k.Errorf("broker %d on %s has rack %q", b.ID, node, b.Rack)
		}
	}
	if !slices.Equal(got, want) {
		p.k.Fatalf("the cluster has brokers %v, want %v", got, want)
	}
}

// externalClient returns a runner that connects from outside Kubernetes as the admin, and verifies the brokers' certificates.
func (k *kubernetes) externalClient(bootstrap string) runner {
	k.Helper()
	files := k.pod("kvorum-broker-").volumes["client"]
	return func(input string, args ...string) (string, error) {
		return k.outside(input, append(args, "-b", bootstrap, "-X", "tls.ca="+files+"/ca.crt", "-X", "user=admin", "-X", "pass=file:"+files+"/password")...)
	}
}
