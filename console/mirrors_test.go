package console

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"kvorum/admin"
	"kvorum/admin/health"
	"kvorum/admin/mirrors"
	"kvorum/broker/kvorumtest"
	"kvorum/protocol/mirror"
)

func TestMirrorPagesFollowAMirrorToItsEnd(t *testing.T) {
	t.Parallel()
	source := watchCluster(t, 1, kvorumtest.Topics(kvorumtest.Topic{Name: "orders", Partitions: 1}, kvorumtest.Topic{Name: "payments", Partitions: 1}))
	w, atSource := watchCluster(t, 1), source.client()
	containsAll(t, w.page("/mirrors"), "has no mirrors", noAlert)
	produce := func(topic string) { w.check(atSource.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr()) }
	produce("orders")
	produce("payments")
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 1, -1)
	w.check(kadm.NewClient(atSource).CommitAllOffsets(t.Context(), xssPayload, offsets))
	c, err := admin.Connect(t.Context(), w.console.options.Access)
	w.check(err)
	defer c.Close()
	w.check(mirrors.Alter(t.Context(), c, mirror.Change{
		Action: mirror.Create, Mirror: "dr", Settings: &mirror.Settings{Source: []string{source.brokers.Bootstrap}, Topics: ".*", Groups: ".*"},
		Credentials: mirror.Credentials{"security.protocol": "PLAINTEXT"},
	}))
	awaitTopic := func(name string, done func(mirrors.Topic) bool) { awaitData(w, "/mirrors/dr/topics/"+name, done) }
	inState := func(s mirror.State) func(mirrors.Topic) bool {
		return func(t mirrors.Topic) bool { return t.Summary.State == s }
	}
	for _, name := range []string{"orders", "payments"} {
		awaitTopic(name, func(t mirrors.Topic) bool { return t.Partitions[0].HighWatermark == 1 })
	}
	_, err = mirrors.Sync(t.Context(), c, mirror.SyncRequest{Mirror: "dr"})
	w.check(err)
	awaitData(w, "/mirrors/dr", func(m mirrors.Mirror) bool {
		return m.Summary.State == mirror.StateMirroring && len(m.Sync.Groups) == 1
	})
	containsAll(t, w.page("/mirrors"), `href="/mirrors/dr"`, ">mirroring<", source.brokers.Bootstrap)
	containsAll(t, w.page("/mirrors/dr"), `href="/mirrors/dr/topics/orders"`, "&lt;script&gt;", "!<script>", "!PLAINTEXT", "!>Promote<", noAlert)
	containsAll(t, w.page("/topics/orders"), "read-only until it is promoted", `href="/mirrors/dr/topics/orders"`)
	for _, path := range []string{"/mirrors/other", "/mirrors/dr/topics/other"} {
		if status, text := get(t, w.server, "/api/v1"+path, w.console.Token()); status != http.StatusNotFound {
			t.Errorf("%s: %d %s", path, status, text)
		}
	}

	w.console.options.AllowChanges = true
	api, payments := &apiClient{t, w.console, w.server}, url.Values{"topics": {"payments"}}
	containsAll(t, w.page("/mirrors/dr"), ">Pause<", ">Promote<", ">Fail over<", "!>Resume<")
	api.do("/mirrors/dr/pause", payments)
	awaitTopic("payments", inState(mirror.StatePaused))
	containsAll(t, w.page("/mirrors/dr/topics/payments"), ">paused<", ">Resume<", "!>Pause<")
	if status, _, text := api.post("/mirrors/dr/promote", nil); status != http.StatusBadRequest || !strings.Contains(text, "payments: is paused") {
		t.Errorf("the promotion of a paused topic: %d %s", status, text)
	}
	produce("payments")
	produce("payments")
	offsets = nil
	offsets.AddOffset("payments", 0, 2, -1)
	_, err = kadm.NewClient(atSource).DeleteRecords(t.Context(), offsets)
	w.check(err)
	api.do("/mirrors/dr/resume", payments)
	awaitTopic("payments", inState(mirror.StateGap))
	containsAll(t, w.page("/mirrors/dr"), ">gap<", "<code>kvorum mirror resume dr --topics payments --accept-gap</code>")
	awaitData(w, "/cluster", func(o struct{ Health *health.Report }) bool { return o.Health != nil && !o.Health.Healthy })

	api.do("/mirrors/dr/promote", url.Values{"topics": {"orders"}})
	w.check(w.client().ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	containsAll(t, w.page("/mirrors/dr/topics/orders"), ">promoted<", "Stop points", ">promotion<", "!>Fail over<")
	containsAll(t, w.page("/topics/orders"), "!until it is promoted")

	source.brokers.Stop(1)
	if plan := api.do("/mirrors/dr/failover", url.Values{}); len(plan.Steps) != 2 || !strings.Contains(plan.Note, "missing: 2.") {
		t.Errorf("the failover must end the mirror and the remaining topic, which lacks two records: %+v", plan)
	}
	awaitTopic("payments", inState(mirrors.StatePromoted))
	containsAll(t, w.page("/mirrors/dr"), "Mirroring has ended", ">failover<", "!>Pause<", noAlert)
	awaitData(w, "/cluster", func(o struct{ Health *health.Report }) bool { return o.Health != nil && o.Health.Healthy })
}

func TestMirrorActionsNeedAlterOnTheCluster(t *testing.T) {
	t.Parallel()
	u := newRestrictedUser(t)
	u.applied(nil, mirrors.Alter(t.Context(), u.cluster, mirror.Change{
		Action: mirror.Create, Mirror: "dr", Paused: true, Settings: &mirror.Settings{Source: []string{kvorumtest.Start(t)}, Topics: "payments"},
		Credentials: mirror.Credentials{
			"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
			"sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required username="copier" password="hunter2";`,
		},
	}))
	u.allow(kadm.OpDescribe, kadm.NewACLs().Clusters())
	u.sees("/mirrors/dr", noAlert, ">paused<", "!hunter2", "!copier")
	u.sees("/api/v1/mirrors/dr", `"paused":true`, "!hunter2", "!copier")
	for _, action := range []string{"resume", "pause", "promote", "failover"} {
		u.submits("/mirrors/dr/"+action, "", http.StatusForbidden)
	}
	u.allow(kadm.OpAlter, kadm.NewACLs().Clusters())
	u.submits("/mirrors/dr/promote", "", http.StatusBadRequest) // The mirror is paused.
	for _, action := range []string{"resume", "pause", "failover"} {
		u.submits("/mirrors/dr/"+action, "", http.StatusOK)
	}
}
