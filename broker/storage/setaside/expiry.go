package setaside

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"kvorum/broker/deletion"
	"kvorum/broker/storage"
	"kvorum/internal/aging"
	"kvorum/internal/kafka"
)

// Retention is how long a broker must run before it deletes a copy that is not known to have been committed.
const Retention = deletion.SetAsideRetentionMs * time.Millisecond

// agesIntervalMs is how often the ages are saved. A restart delays an expiry by at most this time.
const agesIntervalMs = 600_000

// Age adds time that the broker has run to the age of every copy, and periodically saves the ages. It must not be called concurrently with itself.
func (s *Store) Age(elapsed time.Duration) (err error) {
	s.mu.Lock()
	byDir := map[string]map[string]int64{}
	for path, a := range s.copies {
		if a.Committed {
			continue
		}
		a.ageMs += elapsed.Milliseconds()
		s.copies[path] = a
		dir := s.fs.PathDir(path)
		if byDir[dir] == nil {
			byDir[dir] = map[string]int64{}
		}
		byDir[dir][a.ID] = a.ageMs
	}
	s.mu.Unlock()
	if s.unsavedMs += elapsed.Milliseconds(); s.unsavedMs < aging.ScaleMs(agesIntervalMs) {
		return nil
	}
	s.unsavedMs = 0
	for dir, saved := range s.dirs {
		if ages := byDir[dir]; ages != nil {
			err = errors.Join(err, saved.ages.Store(ages))
		}
	}
	return err
}

// Expired returns the copies that have exceeded a limit, latest first. It never returns a copy of committed records, or a missing one. lowOnSpace
// reports whether a log directory is low on disk space.
func (s *Store) Expired(lowOnSpace func(logDir string) bool) []storage.SetAside {
	all := slices.DeleteFunc(s.sorted(), func(a stored) bool { return a.Committed || a.missing })
	slices.SortStableFunc(all, func(a, b stored) int { return cmp.Compare(b.ageMs, a.ageMs) }) // The wall clock only breaks ties.
	var expired []storage.SetAside
	newer := map[kafka.TopicPartition]int{}
	for _, a := range slices.Backward(all) {
		if (deletion.SetAsideCopy{AgeMs: a.ageMs, Newer: newer[a.TopicPartition()], LowOnSpace: lowOnSpace(s.fs.PathDir(a.Path))}).Expired() {
			expired = append(expired, a.SetAside)
		}
		newer[a.TopicPartition()]++
	}
	return expired
}

// Renew restarts the age of a copy, which also makes it the latest of its partition. It returns false if the copy no longer exists.
func (s *Store) Renew(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for path, a := range s.copies {
		if a.ID == id && !a.missing {
			a.ageMs = 0
			s.copies[path] = a
			return true
		}
	}
	return false
}

// DeleteExpired deletes a copy that Expired has returned, unless it has been renewed or written since the last call of Age.
func (s *Store) DeleteExpired(expired storage.SetAside) error {
	return s.deleteIf(expired.Path, func(a stored) bool { return a.ageMs > 0 })
}
