//go:build processes

package helm

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"kvorum/internal/testkit/testtier"
)

// TestLoadBalancersAndScaleDown installs a secured cluster of four brokers behind load balancers, uses it, and removes a broker that has data.
func TestLoadBalancersAndScaleDown(t *testing.T) {
	testtier.Soak(t)
	k := newKubernetes(t)
	k.runNotes(k.sh(install + "--set brokers.replicas=4,external.type=LoadBalancer"))
	first := k.pod("kvorum-broker-0")
	uid, load := first.uid(), k.startLoad(first)
	first.checkBrokers(0, 1, 2, 3)
	first.kvorum("topic list --command-config /etc/kvorum/client.properties -b kvorum.kafka.svc:9092")
	bootstrap := k.field("service/kvorum-external", ".status.loadBalancer.ingress[0].ip") + ":9095"
	external := k.externalClient(bootstrap)
	k.produceOrders(external, "payments")
	k.checkAccessIsRestricted(first, bootstrap)
	k.sh("kubectl port-forward service/kvorum-console 9404 &> port-forward.log &")
	k.checkConsole("127.0.0.1:9404", "/api/v1/topics", "payments")

	load.StaysWritable("the rejected upgrades", func() {
		k.rejected(upgrade+"--set controllers.replicas=1", "from combined-3-secured to combined-1-secured")
		first.kvorum("topic create wide --replicas 4")
		k.rejected(upgrade+"--set brokers.replicas=3", "pre-upgrade hooks failed")
		k.awaitLog("job/kvorum-drain", "wide")
		first.checkBrokers(0, 1, 2, 3)
		first.kvorum("topic delete wide")
	})

	if first.brokers()[3].Replicas == 0 {
		t.Fatal("broker 3 has no replicas to drain")
	}
	load.StaysWritable("the scale-down", func() {
		k.sh(upgrade + "--set brokers.replicas=3")
		k.awaitRollout()
	})
	if first.uid() != uid {
		t.Error("scaling restarted a remaining broker")
	}
	first.checkBrokers(0, 1, 2)
	k.checkOrders(external, "payments")
	load.Verify()
}

// checkAccessIsRestricted checks that an outside client needs credentials, and an ACL for the topic "payments".
func (k *kubernetes) checkAccessIsRestricted(p pod, bootstrap string) {
	k.Helper()
	connection := " -b " + bootstrap + " -X tls.ca=ca.crt"
	if out, err := k.try("kvorum topic list --timeout 2s" + connection); err == nil {
		k.Errorf("a client without credentials listed the topics: %s", out)
	}
	p.kvorum("user create guest --password guest-password")
	k.until(func() error { // Authentication fails until every broker knows the new user.
		_, err := k.try("echo x | kvorum topic produce payments -X user=guest -X pass=guest-password" + connection)
		if err == nil {
			k.Errorf("a user without ACLs produced a record")
		} else if !strings.Contains(strings.ToLower(err.Error()), "authoriz") {
			return err
		}
		return nil
	})
}

// checkConsole checks that the console shows want to the admin, and nothing without a login. If the path has the prefix of the Ingress, the requests have the
// headers of a proxy that terminates TLS.
func (k *kubernetes) checkConsole(address, path, want string) {
	k.Helper()
	req, err := http.NewRequestWithContext(k.Context(), "GET", "http://"+address+path, nil)
	k.must(err)
	if strings.HasPrefix(path, "/console") {
		req.Host = "ops.example.com"
		req.Header.Set("X-Forwarded-Proto", "https")
	}
	var body string
	k.until(func() (err error) { // `kubectl port-forward` may not listen yet.
		_, body, err = k.send(req)
		return err
	})
	if strings.Contains(body, want) {
		k.Errorf("the console shows %q without a login", want)
	}
	req.SetBasicAuth("admin", k.secret("kvorum-admin", "password"))
	if status, body, err := k.send(req); err != nil || status != http.StatusOK || !strings.Contains(body, want) {
		k.Errorf("the console returned status %d and %q (%v), want %q", status, body, err, want)
	}
}

func (k *kubernetes) send(req *http.Request) (status int, body string, err error) {
	resp, err := (&http.Transport{DialContext: k.Dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return 0, "", fmt.Errorf("%s: %w", req.URL, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}
