package checkpoint

import (
	"encoding/json"
	"errors"
	"fmt"
	iofs "io/fs"

	"kvorum/internal/bounded/jsondoc"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// CleanShutdown is the name of the marker file that a broker writes in each log directory after it has closed all logs.
const CleanShutdown = ".kafka_cleanshutdown"

// shutdown is the content of the marker. Apache Kafka 3.7 and earlier may omit the broker epoch or write an empty file. All variants indicate a clean
// shutdown.
type shutdown struct {
	Version     int    `json:"version"`
	BrokerEpoch *int64 `json:"brokerEpoch"`
}

// ReadCleanShutdown reports whether a log directory was shut down cleanly, and returns the broker epoch of that shutdown. The epoch is NoBrokerEpoch
// if the marker contains none.
func ReadCleanShutdown(fs vfs.FS, dir string) (epoch kafka.BrokerEpoch, clean bool, err error) {
	data, missing, err := read(fs, fs.PathJoin(dir, CleanShutdown))
	if err != nil || missing {
		return kafka.NoBrokerEpoch, false, err
	}
	return parseShutdown(data), true, nil
}

func parseShutdown(data []byte) kafka.BrokerEpoch {
	var s shutdown
	if jsondoc.Decode(data, &s) != nil || s.BrokerEpoch == nil {
		return kafka.NoBrokerEpoch
	}
	return kafka.BrokerEpoch(*s.BrokerEpoch)
}

// WriteCleanShutdown durably records that all logs in a directory are closed and synced. epoch is the epoch of the broker's last registration.
func WriteCleanShutdown(fs vfs.FS, dir string, epoch kafka.BrokerEpoch) error {
	path := fs.PathJoin(dir, CleanShutdown)
	e := int64(epoch)
	data, err := json.Marshal(shutdown{Version: version, BrokerEpoch: &e})
	if err == nil {
		err = vfs.Replace(fs, path, data)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// RemoveCleanShutdown durably removes the marker. This must happen before any log is modified, or a crash would be mistaken for a clean shutdown.
// It fsyncs the directory even if there is no marker, because a killed process may have left this removal, or another removal or a rename, in the page cache.
func RemoveCleanShutdown(fs vfs.FS, dir string) error {
	path := fs.PathJoin(dir, CleanShutdown)
	err := fs.Remove(path)
	if err == nil || errors.Is(err, iofs.ErrNotExist) {
		err = vfs.SyncDir(fs, dir)
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	return nil
}
