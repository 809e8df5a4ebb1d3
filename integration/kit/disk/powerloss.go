//go:build linux

package disk

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// shutdownRequest is EXT4_IOC_SHUTDOWN. With withoutJournalFlush, the file system stops immediately and writes nothing more to its device.
	shutdownRequest     = 0x8004587d
	withoutJournalFlush = 2

	releaseTimeout = time.Minute
)

// LosePower discards everything that the file system has not written to its device, and mounts it again, which replays its journal.
// The image must be neither frozen nor full, and no process or other mount namespace may keep it in use.
func (m *Image) LosePower() {
	m.t.Helper()
	m.requireMounted()
	if err := m.shutDown(); err != nil {
		m.t.Fatalf("shut down the file system at %s: %v", m.dir, err)
	}
	m.closeBallast()
	m.await("unmount", func() error { return syscall.Unmount(m.dir, 0) })
	m.await("detach", m.detached)
	if err := mountLoop(m.file, m.dir); err != nil {
		m.t.Fatal(err)
	}
	if m.device = deviceOf(m.t, m.dir); m.ballastBytes > 0 {
		m.SetBallast(m.ballastBytes)
	}
}

func (m *Image) shutDown() error {
	root, err := os.Open(m.dir)
	if err != nil {
		return err
	}
	defer root.Close()
	// The request stops whichever file system the descriptor belongs to, so the descriptor itself is checked.
	var stat syscall.Stat_t
	if err := syscall.Fstat(int(root.Fd()), &stat); err != nil {
		return err
	}
	if uint64(stat.Dev) != m.device {
		return fmt.Errorf("it is on device %d, but the image is device %d", stat.Dev, m.device)
	}
	return unix.IoctlSetPointerInt(int(root.Fd()), shutdownRequest, withoutJournalFlush)
}

// detached fails while the image has a loop device. A new mount would then return the stopped file system.
func (m *Image) detached() error {
	out, err := exec.Command("losetup", "--associated", m.file).Output()
	if len(out) > 0 {
		return fmt.Errorf("still attached: %s", out)
	}
	return err
}

func (m *Image) await(action string, attempt func() error) {
	m.t.Helper()
	deadline := time.Now().Add(releaseTimeout)
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(deadline) {
			m.t.Fatalf("%s %s: %v", action, m.dir, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
