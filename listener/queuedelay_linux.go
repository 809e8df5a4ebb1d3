package listener

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// sinceLastReceive returns the time since the kernel last received data on sock.
func sinceLastReceive(sock syscall.Conn) (d time.Duration) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return 0
	}
	_ = raw.Control(func(fd uintptr) { // if the socket is closed, the next read reports it
		var info unix.TCPInfo
		size := uint32(unsafe.Sizeof(info))
		// A raw system call bypasses the Go scheduler, as socket.Read does.
		_, _, errno := syscall.RawSyscall6(unix.SYS_GETSOCKOPT, fd, unix.IPPROTO_TCP, unix.TCP_INFO, uintptr(unsafe.Pointer(&info)),
			uintptr(unsafe.Pointer(&size)), 0)
		if errno == 0 {
			d = time.Duration(info.Last_data_recv) * time.Millisecond
		}
	})
	return d
}
