package server

import (
	"path/filepath"
	"strings"

	"kvorum/internal/bounded/readall"
)

// notMounted returns the mount point in /etc/fstab that contains dir, if nothing is mounted there. It returns "" if the mount point is mounted or if
// that cannot be determined.
func notMounted(dir string) string {
	wanted, err := readall.File("/etc/fstab")
	if err != nil {
		return ""
	}
	mounted, err := readall.File("/proc/self/mounts")
	if err != nil {
		return ""
	}
	dir, err = filepath.Abs(dir)
	if err != nil {
		return ""
	}
	mount := mountPoint(resolveSymlinks(dir), string(wanted))
	if mount == "" || mount == "/" || mountPoint(mount, string(mounted)) == mount {
		return ""
	}
	return mount
}

// resolveSymlinks resolves symbolic links in the longest prefix of path that exists.
func resolveSymlinks(path string) string {
	for prefix := path; ; prefix = filepath.Dir(prefix) {
		if real, err := filepath.EvalSymlinks(prefix); err == nil || prefix == filepath.Dir(prefix) {
			return filepath.Join(real, strings.TrimPrefix(path, prefix))
		}
	}
}

// mountPoint returns the innermost mount point that contains dir, or "" if there is none. table is in /etc/fstab format.
func mountPoint(dir, table string) (inner string) {
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) < 3 || strings.HasPrefix(fields[0], "#") || !strings.HasPrefix(fields[1], "/") {
			continue
		}
		mount := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if within(dir, mount) && len(mount) > len(inner) {
			inner = mount
		}
	}
	return inner
}

func within(dir, mount string) bool {
	return mount == "/" || dir == mount || strings.HasPrefix(dir, mount+"/")
}
