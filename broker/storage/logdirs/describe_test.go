package logdirs

import (
	"testing"
	"testing/synctest"
	"time"

	pebblevfs "github.com/cockroachdb/pebble/v2/vfs"
)

func TestRemovedLogIsReportedUntilItsFilesAreDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := mustOpenDirs(t, dirsOptions(t, pebblevfs.NewMem(), "/a"))
		stop := runDirs(d)
		written := appendN(t, mustCreate(t, d, part("t", 0)), 3, 1, 100, 0)
		mustSucceed(t, d.Delete(part("t", 0)))
		if got := d.Describe()[0].ReclaimableBytes; got != int64(len(written)) {
			t.Errorf("%d bytes await deletion, want %d", got, len(written))
		}
		time.Sleep(2 * time.Minute)
		if got := d.Describe()[0].ReclaimableBytes; got != 0 {
			t.Errorf("%d bytes await deletion after file.delete.delay.ms", got)
		}
		stop()
		mustSucceed(t, d.Close(1))
	})
}
