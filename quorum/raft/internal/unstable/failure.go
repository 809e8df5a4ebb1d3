package unstable

import (
	"errors"
	"fmt"
	"runtime"
	"sync"

	"kvorum/metadatalog/nodedir"
)

// Dragonboat and its Pebble panic on their own goroutines after a storage error, where no caller can recover. They must not continue either, because
// they would acknowledge a write that has failed. The goroutine therefore reports the error and blocks until the process ends.

// halt passes err to report and never returns.
func halt(report func(error), err error) {
	report(err)
	select {}
}

// panicHandlers is a set of *func(error). Dragonboat has one logger per process, so every handler receives every panic.
var panicHandlers sync.Map

// OnPanic makes dragonboat halt and call report instead of panicking, until cancel is called.
func OnPanic(report func(error)) (cancel func()) {
	panicHandlers.Store(&report, nil)
	return func() { panicHandlers.Delete(&report) }
}

// haltIfHandled returns only if there is no handler.
func haltIfHandled(err error) {
	handled := false
	for report := range panicHandlers.Range {
		(*report.(*func(error)))(err)
		handled = true
	}
	if handled {
		select {}
	}
}

// invalidCommitFormat is dragonboat's panic message when the leader relies on entries that this controller acknowledged but no longer has.
const invalidCommitFormat = "invalid commitTo index %d, lastIndex() %d"

// panicError converts the arguments of a panic to an error without a stack trace.
func panicError(format string, args []any) error {
	if format == invalidCommitFormat && len(args) == 2 {
		return nodedir.Corruptf("this controller acknowledged metadata up to raft index %v, but its directory has entries only up to %v: the directory was "+
			"restored from an old copy or truncated", args...)
	}
	if format == "%+v" && len(args) == 1 {
		return Recovered(args[0])
	}
	return Recovered(fmt.Sprintf(format, args...))
}

// Catch recovers from a panic and passes it to handle as an error. It must be deferred directly. Dragonboat panics deliberately if its files are
// missing or corrupt. bug is true if the runtime has panicked instead, for example on a nil pointer, which says nothing about the files.
func Catch(handle func(cause error, bug bool)) {
	if value := recover(); value != nil {
		_, bug := value.(runtime.Error)
		handle(Recovered(value), bug)
	}
}

// Recovered converts the value of a panic to an error.
func Recovered(value any) error {
	if err, ok := value.(error); ok {
		return err
	}
	return errors.New(PanicMessage(value))
}
