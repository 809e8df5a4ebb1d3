package listener

import (
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// socket is a TCP connection that uses raw system calls for reads and for the first attempt at a write, which bypasses the Go scheduler. These calls
// never block in the kernel. For an ordinary system call the runtime wakes a monitor thread, which on a mostly idle node would happen for every
// request. At most one goroutine may read and one may write at a time.
type socket struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out transfer
	read    func(fd uintptr) (done bool) // wraps in.once; created once because each closure allocates
	write   func(fd uintptr)
}

// transfer holds the buffer and result of one system call.
type transfer struct {
	bytes []byte
	n     int
	errno syscall.Errno
}

// maxRawTransfer is the maximum size of one raw system call. The goroutine cannot be preempted during the call, so it delays the garbage collector's
// stop-the-world phase, and copying a megabyte into fresh memory takes milliseconds. For larger copies the runtime's overhead is negligible.
const maxRawTransfer = writeChunk

func newSocket(tcp *net.TCPConn) net.Conn {
	raw, err := tcp.SyscallConn()
	if err != nil {
		return tcp // already closed
	}
	s := &socket{TCPConn: tcp, raw: raw}
	s.read = func(fd uintptr) bool { return s.in.once(syscall.SYS_READ, fd) }
	s.write = func(fd uintptr) { s.out.once(syscall.SYS_WRITE, fd) }
	return s
}

// once transfers as many bytes as it can without blocking. It returns false if the call would block.
func (t *transfer) once(call, fd uintptr) bool {
	for {
		n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(t.bytes))), uintptr(len(t.bytes)))
		switch errno {
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			return false
		case 0:
			t.n = int(n)
			if call == syscall.SYS_READ {
				raceAfterRead(fd, t.bytes[:n])
			}
		}
		t.errno = errno
		return true
	}
}

// Read implements net.Conn.
func (s *socket) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxRawTransfer {
		return s.TCPConn.Read(p)
	}
	s.in = transfer{bytes: p}
	err := s.raw.Read(s.read)
	s.in.bytes = nil
	switch {
	case err != nil:
		return 0, err
	case s.in.errno != 0:
		return 0, os.NewSyscallError("read", s.in.errno)
	case s.in.n == 0:
		return 0, io.EOF
	}
	return s.in.n, nil
}

// writeNow writes as much of p as the kernel accepts without blocking, ignoring the deadline. It writes nothing if p exceeds maxRawTransfer. Any
// error is reported by the next Write.
func (s *socket) writeNow(p []byte) int {
	if len(p) == 0 || len(p) > maxRawTransfer {
		return 0
	}
	raceBeforeWrite(p)
	s.out = transfer{bytes: p}
	_ = s.raw.Control(s.write) // if the socket is closed, the next write reports it
	s.out.bytes = nil
	return s.out.n
}
