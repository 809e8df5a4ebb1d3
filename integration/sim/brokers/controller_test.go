//go:build linux

package brokers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"

	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
	"kvorum/listener"
	"kvorum/metadatalog"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/record"
	"kvorum/quorum"
	"kvorum/quorum/controller"
	"kvorum/quorum/core"
	"kvorum/quorum/raft/rafttest"
)

const controllerID = 100

// startController runs the only controller, which never fails. Its Raft log is a test double, because Dragonboat needs real sockets.
func (w *world) startController() (stop func()) {
	logger, at := w.logger.With("node", controllerID), endpointOf(controllerID)
	snapshots := filepath.Join(w.dir, "controller")
	w.must(os.Mkdir(snapshots, vfs.RestrictedDir))
	store, err := metadatalog.Open("store", metadatalog.Options{FS: pebblevfs.NewMem()})
	w.must(err)
	raft := rafttest.NewCluster(0, map[kafka.NodeID]*metadatalog.Store{controllerID: store})
	host := w.network.attach(addressOf(controllerID), func() bool { return false })
	w.controller, err = quorum.New(quorum.ControllerConfig{
		Core: w.controllerConfig(), ClusterID: clusterID, Log: raft.Log(controllerID), Dial: w.newDialer(host).Dial, Logger: logger,
		SnapshotDir: snapshots, Snapshots: quorum.SnapshotConfig{Bytes: 1 << 40, RetentionBytes: -1, Retention: -1},
	})
	w.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	l, err := listener.New(ctx, listener.Config{
		Name: "CONTROLLER", Addr: at.String(), Listen: host.listen, Handlers: w.controller.Handlers(), Features: w.controller.Features,
		Budget: listener.NewBudget(listener.DefaultBudget), Events: listener.Events{Closed: w.controller.ConnectionClosed}, Log: logger,
	})
	w.must(err)
	l.Serve(ctx)
	var running sync.WaitGroup
	running.Go(func() { w.report(w.controller.Run(ctx)) })
	raft.Elect(controllerID)
	return func() {
		cancel()
		running.Wait()
		w.report(l.Close(context.Background()))
		raft.Close()
		w.report(store.Close())
	}
}

// controllerConfig has the timeouts of a controller without configs.
func (w *world) controllerConfig() core.Config {
	at, directory := endpointOf(controllerID), rafttest.Directory(controllerID)
	defaults := w.nodeConfig(controllerID, fmt.Sprintf("process.roles=controller\nlisteners=CONTROLLER://%s\nlog.dirs=%s", at, w.dir))
	bootstrap, err := controller.NewBootstrap(image.MaxMetadataVersion, nil, nil)
	w.must(err)
	return core.Config{
		Self: controllerID, DirectoryID: directory, Incarnation: kafka.UUID{0: 1}, HistoryID: kafka.UUID{0: 2}, Bootstrap: bootstrap,
		Endpoints: []image.Endpoint{{Name: "CONTROLLER", Host: at.Host, Port: at.Port}},
		Voters: record.KRaftVoters{Voters: []record.QuorumVoter{{
			VoterID: controllerID, VoterDirectoryID: directory, Endpoints: []record.VoterEndpoint{{Name: "CONTROLLER", Host: at.Host, Port: at.Port}},
		}}},
		MaxIdleMs: defaults.Metadata.MaxIdleInterval.Milliseconds(), MaxParked: defaults.Cluster.MaxInflight, Seed: [2]uint64{w.seed},
		UncleanIntervalMs: defaults.Cluster.UncleanLeaderElectionInterval.Milliseconds(), BalanceIntervalMs: 30_000,
		Settings: controller.Settings{
			ClusterID: clusterID, NodeID: controllerID, VoterIDs: []kafka.NodeID{controllerID}, ControllerFeatures: image.SupportedFeatures(),
			SessionTimeoutMs: defaults.Cluster.BrokerSessionTimeout.Milliseconds(), HangTimeoutMs: defaults.Cluster.HangTimeout.Milliseconds(),
			UncleanRecovery: controller.RecoveryWhereSupported, UncleanRecoveryTimeoutMs: defaults.Cluster.UncleanRecoveryTimeout.Milliseconds(),
			FenceOnDeath: true, DeleteTopicEnable: true, NumPartitions: 1, DefaultReplicationFactor: 3, Static: defaults.Static, Resolver: defaults.Resolver,
		},
	}
}

// image returns the committed metadata.
func (w *world) image() *image.Image { return w.controller.State().Image }
