package reader

import (
	"errors"
	"io"
	"sync"

	"kvorum/broker/remote/object"
	"kvorum/broker/storage"
	"kvorum/internal/kafka"
)

// bookmarks remembers where the latest reads of a segment ended, so that a sequential consumer needs no offset index.
type bookmarks struct {
	mu    sync.Mutex
	marks [64]bookmark
	count int
}

// bookmark is the place at which a read of an offset begins. sequential is true if an earlier read ended there.
type bookmark struct {
	offset     kafka.Offset
	at         place
	sequential bool
}

func (b *bookmarks) add(mark bookmark) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.marks[b.count%len(b.marks)] = mark
	b.count++
}

// find returns the latest bookmark for an offset.
func (b *bookmarks) find(offset kafka.Offset) (bookmark, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := b.count - 1; i >= max(0, b.count-len(b.marks)); i-- {
		if mark := b.marks[i%len(b.marks)]; mark.offset == offset {
			return mark, true
		}
	}
	return bookmark{}, false
}

// seek returns a cursor at or before the batch that contains an offset. sequential is true if the offset is where the segment starts or where a recent
// read ended.
func (t *task) seek(s segment, offset kafka.Offset) (c *cursor, sequential bool, err error) {
	start := place{0, s.Start}
	if offset <= s.Start {
		return t.newCursor(s, start), true, nil
	}
	if mark, ok := s.manifest.bookmarks.find(offset); ok {
		return t.newCursor(s, mark.at), mark.sequential, nil
	}
	index, err := getIndex[[]byte](t, s, object.OffsetIndex)
	if err != nil && !object.Unusable(err) {
		return nil, false, err
	}
	// The index is asked for an earlier offset, so the batch that it points to is never returned, and only proves that the position is right. If that
	// batch is invalid, either the index or the batch is corrupt. The search then moves back until it finds a valid batch to start from.
	tried := int64(-1)
	for distance := kafka.Offset(1); distance > 0 && distance <= offset-s.Start; distance *= 4 {
		position, err := storage.SearchOffsetIndex(index, s.Start, offset-distance)
		if err != nil || position <= 0 {
			break
		}
		if position == tried || position >= s.manifest.Size() {
			continue
		}
		tried, c = position, t.newCursor(s, place{position, s.Start})
		_, err = c.next()
		if err == nil && c.offset <= offset {
			return c, false, nil
		}
		if _, bad := errors.AsType[*invalidBatch](err); err != nil && !bad && !errors.Is(err, io.EOF) {
			return nil, false, err
		}
	}
	return t.newCursor(s, start), false, nil
}
