package editlog

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"maps"
	"slices"

	"kvorum/internal/vfs"
)

const (
	// padding is the least number of zeros that a file gets after its edits, and block is the unit in which it grows.
	padding = 3 << 10
	block   = 4 << 10
	// slack is how many bytes a file may have, beyond twice the size of its entries, before Sync compacts it.
	slack = 16 << 10
)

func paddedSize(end int64) int64 { return (end + padding + block - 1) / block * block }

// Save writes the changes without an fsync. If it fails, the next call tries again. On a full disk, it fails only if the zeros do not suffice, or if the file
// system copies on write.
func (f *File) Save() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.save()
}

// save implements Save. f.writing must be held.
func (f *File) save() error { return f.write(false) }

// write writes the changes. Unless all is true, it is no error that a full disk leaves hints unwritten. f.writing must be held.
func (f *File) write(all bool) error {
	if f.closed || f.failure != nil {
		return f.failure
	}
	if f.outdated {
		return f.replace()
	}
	changes, _ := f.take(false)
	if len(changes) == 0 {
		return nil
	}
	left, err := f.append(changes)
	if len(left) > 0 {
		f.retry(left)
	}
	switch {
	case f.outdated:
		return f.replace()
	case err == nil, !all && vfs.Exhausted(err) && len(left) > 0 && !left[0].urgent:
		return nil
	}
	return f.failed(err)
}

func (f *File) failed(err error) error {
	err = fmt.Errorf("write %s: %w", f.path, err)
	if vfs.SyncFailed(err) {
		f.failure = err
	}
	return err
}

// append writes as many changes as the disk allows, and returns the others. f.writing must be held.
func (f *File) append(changes []change) (left []change, err error) {
	file, err := f.open()
	if err != nil || f.outdated {
		return changes, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	var text []byte
	sequence := f.last.Sequence
	if f.end == 0 {
		sequence++
		text = edit{sequence, 0, headerKey, header(f.last.ID)}.appendTo(stamp(0))
	}
	ends := make([]int, len(changes))
	for i, c := range changes {
		text = edit{sequence + uint64(i+1), f.durable, c.key, c.value}.appendTo(text)
		ends[i] = len(text)
	}
	n := len(changes)
	full := f.grow(file, paddedSize(f.end+int64(len(text))))
	for full != nil && n > 0 && (!changes[n-1].urgent || f.end+int64(ends[n-1]) > f.size) {
		n--
	}
	if n == 0 {
		return changes, full
	}
	if _, err := file.WriteAt(text[:ends[n-1]], f.end); err != nil {
		f.torn = true
		return changes, err
	}
	sequence += uint64(n)
	f.end += int64(ends[n-1])
	if f.last.Sequence = sequence; changes[0].urgent {
		f.required = sequence
	}
	if n < len(changes) || !vfs.Exhausted(full) {
		return changes[n:], full
	}
	return nil, nil
}

// open opens the file for an append. It sets f.outdated instead if another program has removed or replaced the file.
func (f *File) open() (vfs.File, error) {
	if f.end == 0 {
		f.size, f.torn = 0, false
		return vfs.Create(f.fs, f.path)
	}
	info, err := f.fs.Stat(f.path)
	if f.outdated = errors.Is(err, iofs.ErrNotExist) || err == nil && info.Size() < f.size; f.outdated {
		return nil, nil
	}
	file, err := vfs.OpenReadWrite(f.fs, f.path)
	if err != nil || !f.torn {
		return file, err
	}
	// New edits reuse the sequence numbers of the torn ones, so those must be gone for good.
	if _, err = file.WriteAt(make([]byte, f.size-f.end), f.end); err == nil {
		err = vfs.SyncError(f.path, file.Sync())
	}
	if f.torn = err != nil; f.torn {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// grow extends the zeros to a size.
func (f *File) grow(file vfs.File, size int64) error {
	if size <= f.size {
		return nil
	}
	_, err := file.WriteAt(make([]byte, size-f.size), f.size)
	if err == nil {
		f.size = size
	}
	return err
}

// replace atomically and durably replaces the file with one edit per entry. f.writing must be held.
func (f *File) replace() error {
	changes, entries := f.take(true)
	last := f.last.Sequence + uint64(1+len(entries))
	text := edit{f.last.Sequence + 1, last, headerKey, header(f.last.ID)}.appendTo(stamp(last))
	for i, key := range slices.Sorted(maps.Keys(entries)) {
		text = edit{f.last.Sequence + uint64(2+i), last, key, entries[key]}.appendTo(text)
	}
	end := int64(len(text))
	if err := vfs.Replace(f.fs, f.path, append(text, make([]byte, paddedSize(end)-end)...)); err != nil {
		f.retry(changes)
		if failure := f.fs.Remove(vfs.Temporary(f.path)); failure != nil { // The rename may have taken place.
			f.outdated = f.outdated || !vfs.NoSpace(err)
		}
		return f.failed(err)
	}
	f.last.Sequence, f.durable = last, last
	f.end, f.size = end, paddedSize(end)
	f.named, f.torn, f.outdated = true, false, false
	return nil
}

// Sync makes the changes durable, except that it does no fsync for hints alone. If the disk is full, it makes as many durable as it can, in the order in which
// they were made, and returns that error.
func (f *File) Sync() error {
	f.syncing.Lock()
	defer f.syncing.Unlock()
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.obsolete() && !f.closed && f.failure == nil {
		if err := f.replace(); !vfs.Exhausted(err) {
			return err
		}
	}
	unsaved := f.save()
	if f.closed || f.required <= f.durable || unsaved != nil && !vfs.Exhausted(unsaved) {
		return unsaved
	}
	written, named := f.last.Sequence, f.named
	file, err := vfs.OpenReadWrite(f.fs, f.path)
	if err != nil {
		return f.failed(err)
	}
	f.writing.Unlock()
	if err = vfs.SyncError(f.path, file.Sync()); err == nil && !named {
		err = vfs.SyncDir(f.fs, f.fs.PathDir(f.path))
	}
	if err == nil {
		_, _ = file.WriteAt(stamp(written), 0) // The edits are durable without it, and a full disk may reject it.
	}
	err = errors.Join(err, file.Close())
	f.writing.Lock()
	switch {
	case f.closed && !vfs.SyncFailed(err): // The directory may have been renamed.
		return nil
	case err != nil:
		return f.failed(err)
	}
	f.durable, f.named = max(f.durable, written), true
	return unsaved
}

// Store durably sets entries, or removes those with an empty value. It leaves the zeros of a full disk to other edits. After an error, the entries have their
// previous values again, although some of the new ones may be durable. Calls for the same key must not overlap.
func (f *File) Store(entries map[string]string) error {
	previous := make(map[string]string, len(entries))
	for key, value := range entries {
		previous[key] = f.Get(key)
		f.Hint(key, value)
	}
	f.writing.Lock()
	err := f.write(true)
	f.required = f.last.Sequence
	f.writing.Unlock()
	if err == nil {
		err = f.Sync()
	}
	if err == nil && f.isClosed() {
		err = fmt.Errorf("write %s: %w", f.path, iofs.ErrClosed)
	}
	if err != nil {
		for key, value := range previous {
			f.Hint(key, value)
		}
	}
	return err
}

func (f *File) isClosed() bool {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.closed
}

// obsolete reports whether most edits of the file have been overridden. f.writing must be held.
func (f *File) obsolete() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.end > 2*f.live+slack
}

// Rewrite atomically and durably replaces the file.
func (f *File) Rewrite() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.closed || f.failure != nil {
		return f.failure
	}
	return f.replace()
}

// Check reads the file again, and replaces it if it is not what was written. It reports whether that was the case.
func (f *File) Check() (damaged bool, err error) {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.closed || f.end == 0 {
		return false, nil
	}
	c, size, err := read(f.fs, f.path, Position{})
	if err != nil && !errors.Is(err, ErrVersion) {
		return false, err
	}
	damaged = c.condition != Intact || c.last != f.last || c.torn && !f.torn || size < f.size
	f.outdated = f.outdated || damaged
	return damaged, f.save()
}
