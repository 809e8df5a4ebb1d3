package diskspace

import "os"

// SharedDiskVariable is the environment variable with which tests name a directory on the disk that they share with the rest of the machine.
const SharedDiskVariable = "KVORUM_TEST_SHARED_DISK"

// Reported returns the usage that a node reports and acts on, given the measured usage of the file system that holds path. The two differ only in
// tests: the shared disk is always one quarter full, so that no result depends on the machine's other files. A disk that a test mounts is unaffected.
func Reported(path string, measured Usage) Usage {
	if shared := os.Getenv(SharedDiskVariable); shared != "" && sameDevice(path, shared) {
		measured.Free, measured.FreeFiles = measured.Total/4*3, measured.Files/4*3
	}
	return measured
}
