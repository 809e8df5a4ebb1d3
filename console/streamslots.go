package console

import (
	"errors"
	"fmt"
	"sync"
)

const (
	// maxRecordStreams limits the searches, downloads and live tails that run concurrently, because each holds broker connections and fetch responses.
	// A live tail starts only while fewer than maxRecordTails of them run, so that unattended tabs cannot block searches.
	maxRecordStreams, maxRecordTails = 12, 8
	// maxUserStreams limits the streams of one logged-in user, who could otherwise block all other users.
	maxUserStreams = 6
)

var errTooManyStreams = errors.New("too many searches, downloads and live tails are running")

// streamSlots counts the running record streams. The zero value is ready to use.
type streamSlots struct {
	mu     sync.Mutex
	total  int
	byUser map[string]int
}

// acquire takes a slot if fewer than limit streams are running. user is the result of session.owner, and has no limit of its own if it is empty.
func (s *streamSlots) acquire(user string, limit int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case user != "" && s.byUser[user] >= maxUserStreams:
		return fmt.Errorf("%w for your user, whose limit is %d: stop one", errTooManyStreams, maxUserStreams)
	case s.total >= limit:
		return fmt.Errorf("%w in this console: stop one, or try again later", errTooManyStreams)
	case s.byUser == nil:
		s.byUser = map[string]int{}
	}
	s.total++
	s.byUser[user]++
	return nil
}

func (s *streamSlots) release(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.total--
	if s.byUser[user]--; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
}
