package console

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/broker/kvorumtest"
	"kvorum/protocol/balancer"
)

func TestBalancerPageFollowsAPlanToItsEnd(t *testing.T) {
	t.Parallel()
	w := watchCluster(t, 2, kvorumtest.Property("kvorum.balancer.interval.ms", "100"))
	w.console.options.AllowChanges = true
	client, api := w.client(), &apiClient{t, w.console, w.server}
	skewed := kmsg.CreateTopicsRequestTopic{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1}
	for p := range int32(8) {
		skewed.ReplicaAssignment = append(skewed.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1}})
	}
	_, err := client.Request(t.Context(), &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{skewed}, TimeoutMillis: 60_000})
	w.check(err)
	await := func(state balancer.State) balancer.Status {
		return awaitData(w, "/balancer", func(s balancer.Status) bool { return s.State == state })
	}
	planned := await(balancer.StateAdvising).Plan.TotalMoves
	containsAll(t, w.page("/balancer"), ">advising<", "mode=auto", "Planned moves", `href="/topics/orders"`, ">replica-count<", "!>Pause<")

	api.do("/balancer/pause", url.Values{"reason": {xssPayload}})
	auto := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "kvorum.balancer.mode", Value: new("auto")}}}
	_, err = client.Request(t.Context(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{auto}})
	w.check(err)
	await(balancer.StatePaused)
	containsAll(t, w.page("/balancer"), ">paused<", ">Resume<", "&lt;script&gt;", "!<script>")
	if status, p, text := api.post("/balancer/pause", nil); status != http.StatusOK || len(p.Steps) != 0 {
		t.Errorf("the preview of a second pause: %d %s", status, text)
	}

	api.do("/balancer/resume", url.Values{})
	awaitData(w, "/balancer", func(s balancer.Status) bool { return s.State == balancer.StateBalanced && len(s.Recent) == planned })
	containsAll(t, w.page("/balancer"), ">balanced<", "Recent moves", ">completed<", ">Pause<", fmt.Sprintf(">%d<", 8-planned), noAlert)
}
