package setaside

import (
	"fmt"
	"io"

	"kvorum/broker/deletion"
	"kvorum/broker/storage/internal/batchscan"
	"kvorum/broker/storage/internal/logfile"
	"kvorum/internal/diskspace"
	"kvorum/internal/kafka"
	"kvorum/internal/vfs"
)

// Deleted describes the first records of a copy or a stray, which a DeleteRecords request covers.
type Deleted struct {
	// End is the offset after them. Bytes is the size of the batches that have no other records.
	End   kafka.Offset `json:"end"`
	Bytes int64        `json:"bytes"`
}

// extend adds the batches of a file that a proof covers, from a position on. It reports whether those are all. A corrupt batch ends them, because the offsets
// of the remaining bytes are unknown.
func (d *Deleted) extend(fs vfs.FS, path string, position int64, p deletion.Proof) (all bool, _ error) {
	for h, err := range batchscan.EachInFile(fs, path, position) {
		switch {
		case err != nil && !batchscan.IsCorrupt(err):
			return false, err
		case err != nil || h.Epoch > p.Epoch || h.Base >= p.Offset:
			return false, nil
		case h.Last >= p.Offset:
			d.End = p.Offset
			return false, nil
		}
		d.End = h.Last + 1
		d.Bytes += h.Size
	}
	return true, nil
}

// DeletedInStray returns the records of the stray log in dir that a proof covers.
func DeletedInStray(fs vfs.FS, dir string, p deletion.Proof) (d Deleted, _ error) {
	names, err := fs.List(dir)
	if err != nil {
		return d, err
	}
	for _, base := range logfile.Offsets(names, logfile.Log) {
		if all, err := d.extend(fs, fs.PathJoin(dir, logfile.Name(base, logfile.Log)), 0, p); !all {
			return d, err
		}
	}
	return d, nil
}

// Erase durably removes the records that a proof covers from a copy. Any other records move to a new copy with another ID, for which it calls reserve.
func (s *Store) Erase(id string, p deletion.Proof, reserve func(logDir string, bytes int64) (*diskspace.Reservation, error)) error {
	old, found := s.find(id)
	if !found || old.missing || p.Offset <= old.StartOffset {
		return nil
	}
	var d Deleted
	all, err := d.extend(s.fs, old.Path, old.headerBytes, p)
	switch {
	case err != nil || d.End <= old.StartOffset:
		return err
	case all && d.Bytes == old.Bytes:
		return s.Delete(old.SetAside)
	}
	rest, logDir := old, s.fs.PathDir(old.Path)
	rest.ID, rest.Path = "", ""
	rest.StartOffset = d.End
	rest.Bytes -= d.Bytes
	space, err := reserve(logDir, rest.Bytes)
	defer space.Release()
	if err == nil {
		err = s.write(&rest, logDir, space, func(w io.Writer) error { return s.copyFrom(old, d.Bytes, w) })
	}
	if err != nil {
		return fmt.Errorf("remove the deleted records from %s: %w", old.Path, err)
	}
	if rest.Path == old.Path { // The first batch remains, so only the header has changed.
		return nil
	}
	return s.Delete(old.SetAside)
}

// copyFrom writes the batches of a copy from a position on.
func (s *Store) copyFrom(a stored, position int64, w io.Writer) error {
	f, err := s.fs.Open(a.Path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.CopyN(w, io.NewSectionReader(f, a.headerBytes+position, a.Bytes-position), a.Bytes-position)
	return err
}
