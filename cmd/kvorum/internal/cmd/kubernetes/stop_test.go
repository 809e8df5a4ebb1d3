package kubernetes

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	namespacePath = "/api/v1/namespaces/kafka"
	setPath       = "/apis/apps/v1/namespaces/kafka/statefulsets/b"
)

func apiWith(flag string) api {
	return api{credentials: strings.TrimPrefix(flag, " --service-account ")}
}

func TestOnlyAVoluntaryStopOfALastingClusterWaits(t *testing.T) {
	terminating := objectMeta{DeletionTimestamp: time.Now().Add(time.Hour), DeletionGracePeriodSeconds: 3600}
	terminating.OwnerReferences = []struct{ Kind, Name string }{{"StatefulSet", "b"}}
	forced := terminating
	forced.DeletionTimestamp, forced.DeletionGracePeriodSeconds = time.Now(), 1
	const running, deleted = `{"spec": {"replicas": 3}}`, `{"metadata": {"deletionTimestamp": "2027-01-01T00:00:00Z"}, "spec": {"replicas": 3}}`
	for name, c := range map[string]struct {
		pod     objectMeta
		objects map[string]string
		want    string
	}{
		"a rollout":             {terminating, map[string]string{setPath: running, namespacePath: "{}"}, ""},
		"unreadable objects":    {terminating, map[string]string{setPath: "forbidden", namespacePath: "forbidden"}, ""},
		"a liveness probe":      {objectMeta{}, map[string]string{setPath: running}, "the kubelet stops"},
		"a short grace period":  {forced, map[string]string{setPath: running}, "the grace period"},
		"a deleted namespace":   {terminating, map[string]string{setPath: running, namespacePath: deleted}, "the namespace"},
		"an uninstallation":     {terminating, nil, "the StatefulSet"},
		"a foreground deletion": {terminating, map[string]string{setPath: deleted}, "the StatefulSet"},
		"a scale-down to zero":  {terminating, map[string]string{setPath: `{"spec": {"replicas": 0}}`}, "the StatefulSet"},
	} {
		ctx, flag := serveAPI(t, c.objects)
		if got := (&stopFlags{api: apiWith(flag)}).exemption(ctx, &c.pod); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStopListCountsOnlyPodsThatStillExist(t *testing.T) {
	entry := func(node int, stops bool) string {
		return fmt.Sprintf(`"b-%d": "{\"uid\": \"old\", \"node\": %[1]d, \"stops\": %t}"`, node, stops)
	}
	objects := map[string]string{
		namespacePath + "/configmaps/stops": `{"data": {` + strings.Join([]string{entry(0, true), entry(1, true), entry(2, true), entry(3, false)}, ",") + `}}`,
		namespacePath + "/pods/b-0":         `{"metadata": {"uid": "old"}}`,
		namespacePath + "/pods/b-1":         `{"metadata": {"uid": "new"}}`,
		namespacePath + "/pods/b-3":         `{"metadata": {"uid": "old"}}`,
	}
	ctx, flag := serveAPI(t, objects)
	a := apiWith(flag)
	if l, err := a.stopList(ctx, "stops"); err != nil || !l.enabled || !slices.Equal(l.stopping(), []int32{0}) || len(l.obsolete) != 2 {
		t.Errorf("got %+v (%v), want only node 0 stopping", l, err)
	}
}

// podJSON describes a running pod.
func podJSON(name, revision, ready string) string {
	return fmt.Sprintf(`{"metadata": {"name": %q, "uid": %[1]q, "labels": {%q: %q}},
		"status": {"podIP": "127.0.0.1", "conditions": [{"type": "Ready", "status": %[4]q}], "containerStatuses": [{"name": "kvorum", "state": {"running": {}}}]}}`,
		name, revisionLabel, revision, ready)
}

func TestRolloutFindsTheBrokenOutdatedPods(t *testing.T) {
	const serving = `{"broker": {}}`
	nodes := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, serving) }))
	defer nodes.Close()
	pods := []string{
		`{"metadata": {"name": "b-0", "uid": "pending"}}`, podJSON("b-1", "old", "True"), podJSON("b-2", "old", "True"),
		podJSON("b-4", "new", "False"),
	}
	ctx, flag := serveAPI(t, map[string]string{
		setPath:                             `{"status": {"updateRevision": "new"}}`,
		namespacePath + "/pods":             `{"items": [` + strings.Join(pods, ",") + `]}`,
		namespacePath + "/pods/c-0":         `{"metadata": {"uid": "c"}}`,
		namespacePath + "/configmaps/stops": `{"data": {"c-0": "{\"uid\": \"c\", \"waits_for\": [1]}"}}`,
	})
	flag += fmt.Sprint(" --health-port ", nodes.Listener.Addr().(*net.TCPAddr).Port)
	if out, err := run(ctx, t, "finish-rollout --statefulsets b --stop-list stops --dry-run"+flag); err != nil || !strings.HasSuffix(out, "TURN\nb-0\nb-1\n") {
		t.Errorf("got %q (%v), want the pod that is down and the pod that is awaited", out, err)
	}
}
