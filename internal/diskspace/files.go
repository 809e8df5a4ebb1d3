package diskspace

import "fmt"

// A file system can run out of inodes before it runs out of bytes, because it has a fixed number of inodes or a quota limits them. It then counts as
// low or full, just as for bytes.

const (
	// minFreeInodes is the number of free inodes below which client writes are rejected. A small file system uses a fraction of its inodes instead. The
	// margin covers partitions created between two measurements, which need three or four inodes each.
	minFreeInodes = 200
	// filesToOpen is the number of files that a database creates when it is opened.
	filesToOpen = 8
)

// minFiles returns minFreeInodes scaled to the file system. It returns 0 if the file system does not count inodes, as with btrfs.
func (u Usage) minFiles() int64 {
	if u.Files <= 0 {
		return 0
	}
	return max(1, min(minFreeInodes, u.Files/maxFraction))
}

// enoughFiles returns how many inodes must be free before writes are accepted again.
func (u Usage) enoughFiles() int64 { return u.minFiles() + u.minFiles()/4 }

// files returns the state that follows was, based on free inodes alone.
func (u Usage) files(was State) State {
	switch few := u.minFiles(); {
	case few == 0:
		return Enough
	case u.FreeFiles <= few/4:
		return Full
	case u.FreeFiles < few, was != Enough && u.FreeFiles < u.enoughFiles():
		return max(was, Low)
	}
	return Enough
}

// noFiles measures the disk and reports whether it has no free inodes, in which case freeing bytes does not help.
func (d *Disk) noFiles() bool {
	u, err := d.o.Measure(d.dir)
	return err == nil && u.Files > 0 && u.FreeFiles == 0
}

// checkInodes updates s based on the free inodes. d.mu must be held.
func (d *Disk) checkInodes(s *Status, u Usage) {
	if d.o.Limits != (Limits{}) {
		d.files = u.files(d.files)
	}
	if d.files == Enough {
		return
	}
	s.State = max(s.State, d.files)
	s.FreeFiles, s.Files, s.NeedFiles = u.FreeFiles, u.Files, u.enoughFiles()
}

// LowOnInodes reports whether inodes are running out. If so, files should be created only by operations that free space.
func (s *Status) LowOnInodes() bool { return s.NeedFiles > 0 }

// opens reports whether there is enough space to open a database.
func (s *Status) opens() bool {
	return s.Free >= min(bytesToOpen, s.Total/(2*maxFraction)) && (!s.LowOnInodes() || s.FreeFiles >= min(filesToOpen, s.NeedFiles))
}

// fileProblem is the form of Problem for an inode shortage.
func (s *Status) fileProblem(state string) string {
	return fmt.Sprintf("the disk of %s is %s: out of inodes, %d of %d free (`df -i`), %d needed; delete topics or other files, or use a file system with "+
		"more inodes",
		s.Directory, state, s.FreeFiles, s.Files, s.NeedFiles)
}
