package internal_test

import (
	"bufio"
	"io"
	"os"
	"testing"

	"kvorum/internal/testkit/testterminal"
)

// TestUseReturnsTheLastOutput repeats a session that ends immediately after its last write, which is when the output can be lost.
func TestUseReturnsTheLastOutput(t *testing.T) {
	for range 200 {
		shown := testterminal.Use(t, "n", func(terminal *os.File) {
			_, _ = io.WriteString(terminal, "Continue? "+testterminal.Prompt) // The comparison below detects a failed write.
			answer, _ := bufio.NewReader(terminal).ReadString('\n')
			_, _ = io.WriteString(terminal, "answer: "+answer)
		})
		if want := "Continue? " + testterminal.Prompt + "n\nanswer: n\n"; shown != want {
			t.Fatalf("the terminal showed %q, want %q", shown, want)
		}
	}
}
