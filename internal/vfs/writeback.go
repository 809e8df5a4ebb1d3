package vfs

// WriteBack flushes all dirty data of the file system that holds path, including data from other processes, and waits for it. This makes later fsyncs
// cheap but does not replace them: not every system supports it, and some do not report errors.
func WriteBack(fs FS, path string) error {
	if fs != Default {
		return nil
	}
	return writeBack(path)
}
