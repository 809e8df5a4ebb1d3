package controller

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/protocol/errcode"
)

func zkState(state int8) Decision {
	return Decision{Records: []record.Message{message(&record.ZkMigrationStateRecord{ZkMigrationState: state})}}
}

// TestMigrationAtActivation checks how the controller's zookeeper.metadata.migration.enable affects the migration state in the log
// (ActivationRecordsGenerator). The cases for a new log match Apache Kafka, except for the minimum metadata.version.
func TestMigrationAtActivation(t *testing.T) {
	none, copied, pre, post := image.ZkNone, image.ZkMigration, image.ZkPreMigration, image.ZkPostMigration
	tests := []struct {
		name    string
		level   image.MetadataVersion
		state   int8 // the state in the log, or -1 if the log is empty
		enabled bool
		zk      bool // a broker is registered in ZooKeeper mode
		open    bool
		want    string // records
		err     string
		note    string
	}{
		{name: "new", level: 21, state: -1, want: "BeginTransaction FeatureLevel ZkMigrationState:0 EndTransaction"},
		{name: "new for a migration", level: 21, state: -1, enabled: true, want: "BeginTransaction FeatureLevel ZkMigrationState:2 EndTransaction"},
		{name: "new for a migration, at the minimum level",
			level: 15, state: -1, enabled: true, want: "BeginTransaction FeatureLevel ZkMigrationState:2 EndTransaction"},
		{name: "new for a migration, too old", level: 14, state: -1, enabled: true,
			err: "metadata.version 3.6-IV2 does not support migration from ZooKeeper, which requires 3.7-IV0 to 3.9-IV0"},
		{name: "new for a migration, too new", level: 22, state: -1, enabled: true, err: "--release-version 3.9"},
		{name: "new for a migration, bootstrap interrupted", level: 21, state: -1, enabled: true,
			open: true, want: "AbortTransaction BeginTransaction FeatureLevel ZkMigrationState:2 EndTransaction"},
		{name: "never on ZooKeeper", level: 21, state: none},
		{name: "never on ZooKeeper, enabled", level: 21, state: none, enabled: true, err: "was formatted without it"},
		{name: "before the copy", level: 21, state: pre, enabled: true},
		{name: "during the copy", level: 21, state: pre, enabled: true, open: true, want: "AbortTransaction"},
		{name: "before the copy, not enabled", level: 21, state: pre, note: "set zookeeper.metadata.migration.enable=true"},
		{name: "dual write", level: 21, state: copied, enabled: true, zk: true},
		{name: "finalization", level: 21, state: copied, want: "ZkMigrationState:3", note: "finalizing the migration"},
		{name: "finalization after an interrupted transaction",
			level: 21, state: copied, open: true, want: "AbortTransaction ZkMigrationState:3", note: "finalizing the migration"},
		{name: "finalization with a ZooKeeper-mode broker", level: 21, state: copied, zk: true, note: "broker 4 is still in ZooKeeper mode"},
		{name: "after finalization", level: 21, state: post},
		{name: "after finalization, still enabled", level: 21, state: post, enabled: true, note: "remove it"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			in := Input{Image: image.Empty(), Settings: &Settings{}}
			if test.state >= 0 {
				w := newWorld(t, test.level, nil)
				if test.zk {
					r := &record.RegisterBrokerRecord{BrokerID: 4, IncarnationID: kafka.UUID{4}, BrokerEpoch: 40, IsMigratingZkBroker: true, Fenced: true}
					w.apply(Decision{Records: []record.Message{{Record: r, Version: 2}}})
				}
				w.apply(zkState(test.state))
				in = w.in
			}
			settings := *in.Settings
			settings.ZooKeeperMigration = test.enabled
			in.Settings = &settings
			d, note, err := Activate(in, BootstrapRecords(test.level, nil, nil), test.open)
			if test.err != "" {
				if err == nil || !strings.Contains(err.Error(), test.err) {
					t.Errorf("unexpected error %v", err)
				}
				return
			}
			var got []string
			for i, name := range names(d.Records) {
				if z, ok := d.Records[i].Record.(*record.ZkMigrationStateRecord); ok {
					name += fmt.Sprint(":", z.ZkMigrationState)
				}
				got = append(got, name)
			}
			if text := strings.Join(got, " "); err != nil || text != test.want || (note == "") != (test.note == "") || !strings.Contains(note, test.note) {
				t.Errorf("unexpected result: records %q, note %q, error %v", text, note, err)
			}
		})
	}
}

// TestZooKeeperModeRegistration checks ClusterControlManager's rules for the modes in which a broker may register in each migration state.
func TestZooKeeperModeRegistration(t *testing.T) {
	type request = kmsg.BrokerRegistrationRequest
	tests := []struct {
		name      string
		state     int8
		enabled   bool
		zooKeeper bool
		change    func(*request)
		want      errcode.Code
	}{
		{"ZooKeeper mode, not enabled", image.ZkNone, false, true, nil, errcode.BrokerIDNotRegistered},
		{"ZooKeeper mode before the copy", image.ZkPreMigration, true, true, nil, errcode.None},
		{"ZooKeeper mode before the copy, not enabled", image.ZkPreMigration, false, true, nil, errcode.BrokerIDNotRegistered},
		{"ZooKeeper mode in dual write", image.ZkMigration, true, true, nil, errcode.None},
		{"ZooKeeper mode in dual write, not enabled", image.ZkMigration, false, true, nil, errcode.BrokerIDNotRegistered},
		{"ZooKeeper mode after finalization", image.ZkPostMigration, true, true, nil, errcode.BrokerIDNotRegistered},
		{"KRaft mode before the copy", image.ZkPreMigration, true, false, nil, errcode.BrokerIDNotRegistered},
		{"KRaft mode in dual write", image.ZkMigration, true, false, nil, errcode.None},
		{"KRaft mode after finalization", image.ZkPostMigration, false, false, nil, errcode.None},
		{"without the listener for control requests", image.ZkPreMigration, true, true, func(r *request) { r.Listeners[0].Name = "OTHER" },
			errcode.InvalidRegistration},
		{"KRaft mode without that listener", image.ZkMigration, true, false, func(r *request) { r.Listeners[0].Name = "OTHER" }, errcode.None},
		{"a different inter.broker.protocol.version", image.ZkPreMigration, true, true,
			func(r *request) { setFeature(r, "metadata.version", 20, 20) }, errcode.UnsupportedVersion},
		{"the same inter.broker.protocol.version", image.ZkPreMigration, true, true,
			func(r *request) { setFeature(r, "metadata.version", 21, 21) }, errcode.None},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, image.MV39IV0, nil)
			w.apply(zkState(test.state))
			settings := *w.in.Settings
			settings.ZooKeeperMigration, settings.InterBrokerListener = test.enabled, "PLAINTEXT"
			w.in.Settings = &settings
			r := w.registration(5, 2)
			r.IsMigratingZkBroker = test.zooKeeper
			if test.change != nil {
				test.change(r)
			}
			d, resp := RegisterBroker(w.in, r)
			if got := errcode.Code(resp.ErrorCode); got != test.want {
				t.Fatalf("unexpected error code %v", got)
			}
			if test.want != errcode.None {
				return
			}
			w.apply(d)
			if b := w.in.Image.Broker(5); b.IsMigratingZkBroker != test.zooKeeper || !b.Fenced {
				t.Errorf("unexpected registration %+v", b)
			}
		})
	}
}
