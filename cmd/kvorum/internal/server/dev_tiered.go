package server

import (
	"fmt"
	"os"
	"path/filepath"

	"kvorum/cmd/kvorum/internal/exit"
	"kvorum/config"
)

// localStore is the value of --tiered-storage without a URL.
const localStore = "local"

// tiering returns the tiered storage configs as server.properties lines. It creates the store if the store is in the data directory.
func (f *devFlags) tiering() (string, error) {
	var store config.RemoteStore
	var err error
	switch f.tiered {
	case "":
		return "", nil
	case localStore:
		if store.Directory, err = filepath.Abs(filepath.Join(f.dir, "remote")); err == nil {
			err = os.MkdirAll(store.Directory, 0o777)
		}
		if err != nil {
			return "", fmt.Errorf("create the directory for tiered storage: %w", err)
		}
	default:
		if store, err = config.ParseRemoteStoreURL(f.tiered); err != nil {
			return "", exit.UsageError("invalid --tiered-storage: " + err.Error())
		}
	}
	// The short intervals let a developer see segments move within seconds.
	return "kvorum.remote.storage.url=" + config.EscapeValue(store.String()) + "\n" +
		"rlmm.config.remote.log.metadata.topic.num.partitions=1\n" +
		"remote.log.manager.task.interval.ms=1000\nlog.retention.check.interval.ms=1000\nlog.initial.task.delay.ms=1000\n", nil
}
