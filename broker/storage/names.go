package storage

import (
	"fmt"
	"strconv"
	"strings"

	"kvorum/internal/kafka"
)

// File name suffixes in a partition directory (LogFileUtils, UnifiedLog).
const (
	logSuffix       = ".log"
	indexSuffix     = ".index"
	timeIndexSuffix = ".timeindex"
	txnIndexSuffix  = ".txnindex"
	snapshotSuffix  = ".snapshot"
	// historySuffix marks a kvorum-specific file that accompanies a snapshot and contains each producer's last five batches.
	historySuffix = ".batches"

	// deletedSuffix marks a file that was removed from the log and awaits deletion.
	deletedSuffix = ".deleted"
	// cleanedSuffix marks the output of an unfinished compaction. Open discards it.
	cleanedSuffix = ".cleaned"
	// swapSuffix marks the output of a finished compaction. Open replaces the source segments with it.
	swapSuffix = ".swap"
	// tmpSuffix marks the temporary file of an atomic replacement.
	tmpSuffix = ".tmp"
)

// baseDigits is the number of digits of an offset in a file name.
const baseDigits = 20

// fileName returns the name of the file with the given base offset and suffix.
func fileName(base kafka.Offset, suffix string) string {
	return fmt.Sprintf("%0*d%s", baseDigits, base, suffix)
}

// parseName parses the name of a segment file or a snapshot file. suffix is everything after the digits, such as ".log" or ".timeindex.swap". ok is
// false for any other file.
func parseName(name string) (base kafka.Offset, suffix string, ok bool) {
	digits, _, found := strings.Cut(name, ".")
	if !found || len(digits) != baseDigits {
		return 0, "", false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || n < 0 || digits[0] == '+' {
		return 0, "", false
	}
	return kafka.Offset(n), name[baseDigits:], true
}
