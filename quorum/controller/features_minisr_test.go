package controller

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/minisr"
	"kvorum/protocol/errcode"
)

func TestEnablingELRNeverLowersMinISR(t *testing.T) {
	const rejected = "rejected"
	for _, tc := range []struct {
		name    string
		static  [2]int         // 0 means that the broker did not respond
		dynamic map[string]int // by resource name
		want    string
	}{
		{"config files", [2]int{2, 2}, nil, "4/:=2"},
		{"below the controller's value", [2]int{1, 1}, nil, "4/:=1"},
		{"brokers disagree", [2]int{1, 2}, nil, rejected},
		{"broker is down", [2]int{2, 0}, nil, rejected},
		{"cluster-wide value", [2]int{}, map[string]int{"": 2}, ""},
		{"per-broker values below the config files", [2]int{2, 2}, map[string]int{"1": 1, "2": 1}, rejected},
		{"higher on one broker", [2]int{}, map[string]int{"": 1, "2": 2}, rejected},
		{"higher on all brokers", [2]int{}, map[string]int{"": 1, "1": 2, "2": 2}, "4/:=2 4/1:=null 4/2:=null"},
		{"lower on one broker", [2]int{}, map[string]int{"": 2, "2": 1}, "4/2:=null"},
	} {
		c := newCluster(t, 30, aBroker(1, allFeatures), aBroker(2, allFeatures))
		for name, value := range tc.dynamic {
			c.fold(configRecord(image.Resource{Type: image.ResourceBroker, Name: name}, minISRKey, new(strconv.Itoa(value))))
		}
		c.in.Settings.Static, c.in.Settings.VoterIDs = map[string]string{minISRKey: "3"}, []kafka.NodeID{1}
		c.in.StaticMinISRs = map[kafka.BrokerID]minisr.Report{1: {Value: tc.static[0]}, 2: {Value: tc.static[1]}}
		d, res := UpdateFeatures(c.in, featureRequest(image.FeatureELRVersion, 1, upgradeOnly))
		got, want, code := strings.ReplaceAll(configRecords(d.Records), minISRKey, ""), strings.TrimSpace(tc.want+" FeatureLevelRecord"), errcode.None
		if tc.want == rejected {
			want, code = "", errcode.FeatureUpdateFailed
		}
		if got != want || errcode.Code(res.ErrorCode) != code {
			t.Errorf("%s: got %q and %v, want %q and %v", tc.name, got, errcode.Code(res.ErrorCode), want, code)
		}
	}
}

func TestExplicitMinISRSurvivesEnablingELR(t *testing.T) {
	c := newCluster(t, 30, aBroker(1, allFeatures), aBroker(2, allFeatures), aBroker(3, allFeatures))
	c.fold(configRecord(image.Resource{Type: image.ResourceBroker}, minISRKey, new("1"))) // as a migration imports it
	d, res := UpdateFeatures(c.in, featureRequest(image.FeatureELRVersion, 1, upgradeOnly))
	wantError(t, "enable ELR", res.ErrorCode, res.ErrorMessage, errcode.None, "")
	c.fold(d.Records...)
	c.mustCreate(newTopic("t", 1, 3))
	if got := minInSyncReplicas(c.im, c.in.Settings, "t"); got != 1 {
		t.Errorf("the new topic has min.insync.replicas=%d, want the cluster's 1", got)
	}
}

func TestPlaceholderOutlivesELR(t *testing.T) {
	c := newCluster(t, 30, aBroker(1, allFeatures), aBroker(2, allFeatures), aBroker(3, allFeatures))
	c.in.StaticMinISRs = map[kafka.BrokerID]minisr.Report{1: {Value: 1}, 2: {Value: 1}, 3: {Value: 1}}
	kinds := []upgradeType{safeDowngrade, upgradeOnly}
	for i, level := range []int16{1, 0, 1, 0} {
		d, res := UpdateFeatures(c.in, featureRequest(image.FeatureELRVersion, level, kinds[level]))
		wantError(t, "change ELR", res.ErrorCode, res.ErrorMessage, errcode.None, "")
		c.fold(d.Records...)
		name := fmt.Sprint("t", i)
		c.mustCreate(newTopic(name, 1, 3))
		if got := minInSyncReplicas(c.im, c.in.Settings, name); got != 2 {
			t.Errorf("step %d, ELR level %d: the new topic has min.insync.replicas=%d, want 2", i, level, got)
		}
	}
}
