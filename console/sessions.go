package console

import (
	"crypto/rand"
	"sync"
	"time"
)

const (
	// sessionIdle is the idle timeout of a session, and sessionLife is its maximum lifetime, about a working day.
	sessionIdle, sessionLife = 30 * time.Minute, cookieSeconds * time.Second
	// maxSessions limits the number of sessions. Only a successful login creates one, and the least recently used is evicted first. A user who has
	// maxSessionsPerUser loses one of their own instead, so that one user cannot evict all others.
	maxSessions, maxSessionsPerUser = 1000, 50
)

// sessions stores login sessions by cookie value. Sessions, including their passwords, are held only in memory. Every page load authenticates to the
// cluster again, so a user who loses cluster access also loses console access.
type sessions struct {
	mu     sync.Mutex
	byName map[string]*session
}

// begin stores a new session under a random secret.
func (all *sessions) begin(sess session, now time.Time) *session {
	return all.join(rand.Text(), sess, now)
}

// join returns the session stored under secret, or creates it. Clients that map to the same console-derived secret share a session.
func (all *sessions) join(secret string, sess session, now time.Time) *session {
	now = now.Round(0) // Use the wall clock, which keeps advancing while the machine is suspended.
	all.mu.Lock()
	defer all.mu.Unlock()
	if s := all.byName[secret]; s != nil && !s.over(now) {
		s.used = now
		return s
	}
	all.evict(sess.user, now)
	s := &sess
	s.secret, s.began, s.used = secret, now, now
	all.byName[s.secret] = s
	return s
}

// evict removes expired sessions, and one more if a new session for user would exceed a limit.
func (all *sessions) evict(user string, now time.Time) {
	var oldest, own *session
	owns := 0
	for name, other := range all.byName {
		if other.over(now) {
			delete(all.byName, name)
			continue
		}
		if oldest == nil || other.used.Before(oldest.used) {
			oldest = other
		}
		if other.user == user {
			if owns++; own == nil || other.used.Before(own.used) {
				own = other
			}
		}
	}
	switch {
	case owns >= maxSessionsPerUser:
		delete(all.byName, own.secret)
	case len(all.byName) >= maxSessions:
		delete(all.byName, oldest.secret)
	}
}

func (s *session) over(now time.Time) bool {
	return now.Sub(s.used) >= sessionIdle || now.Sub(s.began) >= sessionLife
}

// find returns the session for a secret, or nil if there is none or it has expired. An automatic refresh does not extend the session, because the tab
// may be unattended.
func (all *sessions) find(secret string, autoRefresh bool, now time.Time) *session {
	now = now.Round(0)
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byName[secret]
	switch {
	case s == nil:
		return nil
	case s.over(now):
		delete(all.byName, secret)
		return nil
	case !autoRefresh:
		s.used = now
	}
	return s
}

func (all *sessions) end(s *session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.byName, s.secret)
}
