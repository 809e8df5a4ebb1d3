package storage

import (
	"errors"
	"path/filepath"

	"kvorum/broker/storage/logdirs"
	"kvorum/internal/vfs"
	"kvorum/metadatalog/nodedir"
)

// ForgottenHistory is the result of ForgetHistory.
//
// Unstable: ForgottenHistory is exported only for kvorum's own packages.
type ForgottenHistory struct {
	Directory string `json:"directory"`
	// History is the ID that the directory had, or "" if it had none.
	History string `json:"history"`
	// MetadataLog is the path of the metadata log in the directory, or "" if there is none. It keeps its own history.
	MetadataLog string `json:"metadata_log,omitempty"`
	DryRun      bool   `json:"dry_run"`
}

// ForgetHistory lets the logs in a stopped broker's log directory join any metadata history.
//
// Unstable: ForgetHistory is exported only for kvorum's own packages.
func ForgetHistory(dir string, dryRun bool) (_ *ForgottenHistory, err error) {
	lock, err := lockLogDir(dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	result := &ForgottenHistory{Directory: dir, DryRun: dryRun}
	metadataLog := filepath.Join(dir, nodedir.MetadataDir)
	if _, err := vfs.Default.Stat(metadataLog); err == nil {
		result.MetadataLog = metadataLog
	}
	own, err := logdirs.HistoryIn(vfs.Default, dir)
	if err != nil || own.History.ID.IsZero() {
		return result, err
	}
	result.History = own.History.ID.String()
	if dryRun {
		return result, nil
	}
	return result, logdirs.ForgetHistory(vfs.Default, dir)
}
