//go:build processes

package console

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kvorum/integration/kit/cluster"
	"kvorum/integration/kit/loopback"
)

// nodeConsoles holds the addresses of the consoles that two nodes serve: one on plain HTTP, and one behind nginx at the URL public.
type nodeConsoles struct{ plain, proxied, public string }

func newNodeConsoles(t *testing.T) nodeConsoles {
	n := nodeConsoles{plain: loopback.Address(t), proxied: loopback.Address(t)}
	n.public = startNginx(t, n.proxied)
	return n
}

// configs returns the configs of the two nodes.
func (n nodeConsoles) configs() []string {
	const enable = "kvorum.console.enable=true\nkvorum.console.changes.enable=true\nkvorum.console.cluster.name=shop-prod\nkvorum.metrics.listener="
	return []string{enable + n.plain, enable + n.proxied + "\nkvorum.console.public.url=" + n.public}
}

// clerk is a user who can only produce to and consume from the topic claims.
const clerk = "clerk"

// onNodes uses the consoles that the nodes serve. The user auditor can read the metadata log.
func (s *shop) onNodes(t *testing.T, b *chromium, nodes nodeConsoles) {
	d, plain, public := s.deployment, nodes.plain, nodes.public
	for _, line := range []string{
		"tls issue --client admin", "topic create claims", "user create clerk --password " + annasPassword, "user create auditor --password " + annasPassword,
		"acl create --allow User:clerk --produce --consume topic:claims group:clerk",
		"acl create --allow User:auditor --operation cluster-action,describe cluster",
	} {
		d.Must(t.Context(), "kvorum "+line)
	}
	t.Run("node on plain HTTP", func(t *testing.T) {
		p, host := b.tab(t), "http://"+byName(plain)+"/"
		p.produceAsClerk(host)
		if p.text("String(isSecureContext)") != "false" {
			t.Errorf("the browser treats %s as loopback", host)
		}
	})
	t.Run("node behind nginx", func(t *testing.T) {
		p := b.tab(t)
		p.acceptTestCertificates()
		p.produceAsClerk(public)
		p.checkProxiedCookies()
		p.visit(public + "topics/claims")
		if update := p.text(firstUpdate); !strings.Contains(update, "/kafka/topics/claims/records") {
			t.Errorf("the live update has no link with the path prefix: %s", update)
		}
		p.follow("header form button")
		p.awaitURL(public)
		p.shows("Log in")
	})
	t.Run("metadata history", func(t *testing.T) { checkHistoryAccess(t, d, "http://"+plain+"/") })
}

// firstUpdate requests the update stream of the current page and returns its first event. It times out if the proxy buffers the stream.
const firstUpdate = `(async () => {
	const response = await fetch(location.href, {headers: {Accept: "text/event-stream", "Last-Event-ID": "-"}});
	let text = "";
	for await (const chunk of response.body.pipeThrough(new TextDecoderStream())) if (/data: .*\n/.test(text += chunk)) break;
	return text;
})()`

// produceAsClerk logs in and produces a record. It navigates only by links and forms, so that a URL without the path prefix fails the test.
func (p *tab) produceAsClerk(host string) {
	p.Helper()
	p.visit(host)
	p.expectError("403 (Forbidden)")
	p.fill("[name=user]", clerk)
	p.fill("[name=password]", annasPassword)
	p.follow("main button")
	p.shows("3 of 3")
	p.shows("shop-prod")
	p.auditPage("/ with minimal ACLs")
	p.follow("a[href$='/topics']")
	p.follow("a[href$='/claims']")
	p.shows("leader")
	p.follow("a[href$='/records']")
	p.focus("main summary")
	p.press(enterKey)
	p.fill("[name=value]", "sent from "+host)
	p.follow("form[action$=produce] button")
	p.confirm("sent from " + host)
	p.shows("sent from " + host)
	p.checkNoErrors(host)
}

// checkHistoryAccess checks that the console uses a super user's certificate for the controllers only on behalf of authorized users.
func checkHistoryAccess(t *testing.T, d *cluster.Deployment, onNode string) {
	keys, file := filepath.Join(d.Dir, "client-admin"), filepath.Join(t.TempDir(), "controllers.properties")
	properties := "security.protocol=SSL\nssl.truststore.location=" + keys + "/ca.pem\nssl.keystore.location=" + keys + "/client.pem\n"
	if err := os.WriteFile(file, []byte(properties), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &shop{TB: t, ctx: t.Context(), brokers: d.Brokers, file: file}
	controllers := "--bootstrap-controller=" + d.Nodes[0].Address + "," + d.Nodes[1].Address + "," + d.Nodes[2].Address
	direct := s.console("--login", "--controller-config", file, controllers)
	for _, host := range []string{onNode, s.console("--login", "--controller-config", file), direct} {
		for _, path := range []string{"api/v1/quorum/changes", "api/v1/quorum/diff"} {
			expectResponse(t, host+path, "auditor", annasPassword, http.StatusOK, "claims")
			expectResponse(t, host+path, clerk, annasPassword, http.StatusForbidden, "CLUSTER_ACTION")
		}
	}
	expectResponse(t, direct+"api/v1/quorum/changes", "auditor", "wrong", http.StatusForbidden, "error")
	expectResponse(t, direct+"api/v1/migration", clerk, annasPassword, http.StatusOK, `"progress":null`)
}

func expectResponse(t *testing.T, address, user, password string, status int, text string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth(user, password)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != status || !strings.Contains(string(body), text) {
		t.Errorf("%s as %s: got %d %.300s, want %d with %q: %v", address, user, resp.StatusCode, body, status, text, err)
	}
}
