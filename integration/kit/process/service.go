package process

import "testing"

// Service is a server that a test stops and starts again. The nodes of kvorum and of Apache Kafka embed it.
type Service struct{ latest *Process }

// Launch starts the next process. The previous one must have exited.
func (s *Service) Launch(t testing.TB, spec Spec) {
	t.Helper()
	if s.Running() {
		t.Fatalf("%s is already running", spec.Name)
	}
	s.latest = Start(t, spec)
}

// Process returns the most recently started process.
func (s *Service) Process() *Process { return s.latest }

// Running reports whether the server is running.
func (s *Service) Running() bool { return s.latest != nil && s.latest.Running() }

// Kill kills the server to simulate a crash.
func (s *Service) Kill() { s.latest.Kill() }

// Pause suspends the server with SIGSTOP until Resume is called.
func (s *Service) Pause() { Pause(s.latest) }

// Resume resumes a paused server.
func (s *Service) Resume() { s.latest.Resume() }
