// Package testterminal gives tests a pseudo-terminal with a user who answers confirmation prompts.
package testterminal

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/creack/pty"
)

// Prompt ends every confirmation question.
const Prompt = "[y/N] "

// Use calls run with a terminal, types answer at each prompt, and returns what the terminal showed.
func Use(t testing.TB, answer string, run func(terminal *os.File)) (shown string) {
	t.Helper()
	user, terminal, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer user.Close()
	screen := make(chan string, 1)
	go func() {
		var text strings.Builder
		in := bufio.NewReader(user)
		for b, err := in.ReadByte(); err == nil; b, err = in.ReadByte() {
			if text.WriteByte(b); strings.HasSuffix(text.String(), Prompt) {
				_, _ = io.WriteString(user, answer+"\n") // If this fails, the command times out.
			}
		}
		// Linux checks for input before it checks for a closed terminal, so a read can fail although output arrived between the two checks. No more can
		// arrive now, so reading again returns the rest, and then fails in the same way.
		_, _ = io.Copy(&text, in)
		screen <- strings.ReplaceAll(text.String(), "\r\n", "\n")
	}()
	run(terminal)
	if err := terminal.Close(); err != nil {
		t.Fatal(err)
	}
	return <-screen
}

// Decline checks that a kvorum process asks a question on a terminal, and fails if the answer is no.
func Decline(ctx context.Context, t testing.TB, question, binary string, args ...string) {
	t.Helper()
	var err error
	shown := Use(t, "n", func(terminal *os.File) {
		cmd := exec.CommandContext(ctx, binary, args...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
		err = cmd.Run()
	})
	if err == nil || !strings.Contains(shown, question) || !strings.Contains(shown, "canceled: no changes made") {
		t.Errorf("kvorum %s: got %v, want the question %q:\n%s", strings.Join(args, " "), err, question, shown)
	}
}
