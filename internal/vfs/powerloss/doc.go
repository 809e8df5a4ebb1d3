// Package powerloss simulates a power loss for one process. FS journals every change that has not been fsynced, and Lose undoes some of those changes
// after the process has exited.
//
// kill -9 alone loses no written data, because the kernel keeps it in the page cache. FS therefore keeps an undo journal in its own directory, on the
// same device as the files. It records a file's size before the first write after an fsync, the old bytes before they are overwritten or truncated,
// and how to undo each creation, rename or removal. An fsync of a file discards the entries for its data, and an fsync of a directory discards the
// entries for its names. The journal is written with write(2) and never fsynced, because it has to outlive only the process, not the machine.
//
// Only a server built with the planted tag can use this package; the tests in integration/faults/randomized start such a server. The package depends only on
// internal/vfs.
package powerloss
