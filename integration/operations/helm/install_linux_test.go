package helm

import (
	"net/http"
	"strings"
	"testing"
)

// TestInstallAndScaleDown installs a secured cluster of four brokers behind load balancers, uses it, and removes a broker that has data.
func TestInstallAndScaleDown(t *testing.T) {
	k := newKubernetes(t)
	notes := k.sh(install + "--set brokers.replicas=4,external.type=LoadBalancer")
	if out := k.runNotes(notes); !strings.Contains(out, "hello") {
		k.Fatalf("the commands in the notes did not consume the record:\n%s", out)
	}
	first := k.pod("kvorum-broker-0")
	first.checkBrokers(0, 1, 2, 3)
	first.kvorum("topic list --command-config /etc/kvorum/client.properties -b kvorum.kafka.svc:9092")
	bootstrap := k.address("service/kvorum-external") + ":9095"
	external := k.externalClient(bootstrap)
	k.produceOrders(external, "payments")
	if out, err := k.outside("", "topic", "list", "-b", bootstrap, "-X", "tls.ca="+k.path("ca.crt"), "--timeout", "2s"); err == nil {
		k.Errorf("a client without credentials listed the topics: %s", out)
	}
	guest := []string{"topic", "produce", "payments", "-b", bootstrap, "-X", "tls.ca=" + k.path("ca.crt"), "-X", "user=guest", "-X", "pass=guest-password"}
	first.kvorum("user create guest --password guest-password")
	k.until(func() error { // Authentication fails until every broker knows the new user.
		_, err := k.outside("x\n", guest...)
		if err == nil {
			k.Errorf("a user without ACLs produced a record")
		} else if !strings.Contains(strings.ToLower(err.Error()), "authoriz") {
			return err
		}
		return nil
	})
	k.checkConsole(first, "/api/v1/topics", "payments")

	k.rejected(upgrade+"--set controllers.replicas=1", "from combined-3-secured to combined-1-secured")

	first.kvorum("topic create wide --replicas 4")
	k.rejected(upgrade+"--set brokers.replicas=3", "pre-upgrade hooks failed")
	k.awaitLog("kvorum-drain", "wide")
	first.checkBrokers(0, 1, 2, 3)
	first.kvorum("topic delete wide")

	if first.brokers()[3].Replicas == 0 {
		k.Fatalf("broker 3 has no replicas to drain")
	}
	k.sh(upgrade + "--set brokers.replicas=3")
	k.awaitRollout()
	if k.pod("kvorum-broker-0") != first {
		k.Errorf("scaling restarted a remaining broker")
	}
	first.checkBrokers(0, 1, 2)
	k.checkOrders(external, "payments")
}

// checkConsole checks that the console shows want to the admin, and nothing without a login. The requests have the header of a proxy that terminates TLS, if
// the path has the prefix of the Ingress. Otherwise they arrive on the pod's loopback interface, as with `kubectl port-forward`.
func (k *kubernetes) checkConsole(p *pod, path, want string) {
	k.Helper()
	secret, err := k.data("kvorum-admin", true)
	k.must(err)
	req, err := http.NewRequestWithContext(k.Context(), "GET", "http://127.0.0.1:9404"+path, nil)
	k.must(err)
	transport := k.portForward(p)
	if strings.HasPrefix(path, "/console") {
		req.URL.Host, req.Host, transport = k.address("service/kvorum-console")+":9404", "ops.example.com", &http.Transport{}
		req.Header.Set("X-Forwarded-Proto", "https")
	}
	if body, err := send(req, transport); err == nil && strings.Contains(body, want) {
		k.Errorf("the console shows %q without a login", want)
	}
	req.SetBasicAuth("admin", string(secret["password"]))
	if body, err := send(req, transport); err != nil || !strings.Contains(body, want) {
		k.Errorf("the console returned %q (%v), want %q", body, err, want)
	}
}
