package peer

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

// Driver is a JVM that runs Apache Kafka's clients and tools on command, concurrently, so that a test starts only one JVM. See java/Driver.java.
type Driver struct {
	kit  *Kit
	log  string
	in   io.WriteCloser
	done chan struct{} // closed when the JVM's stdout is closed

	mu      sync.Mutex
	next    int64
	waiting map[int64]chan reply // bounded by the test's own calls
}

// JavaError is an exception thrown by a command.
type JavaError struct {
	Class   string // simple class name, such as TopicExistsException
	Message string
}

func (e *JavaError) Error() string { return e.Class + ": " + e.Message }

// Args holds the arguments of a command.
type Args map[string]any

type reply struct {
	ID      int64           `json:"id"`
	Result  json.RawMessage `json:"result"`
	Class   string          `json:"class"`
	Message string          `json:"message"`
}

// StartDriver starts a driver that runs until the test ends.
func (k *Kit) StartDriver(t testing.TB) *Driver {
	t.Helper()
	return k.startDriver(t, k.small)
}

func (k *Kit) startDriver(t testing.TB, jvm []string) *Driver {
	t.Helper()
	d := &Driver{kit: k, log: filepath.Join(t.TempDir(), "driver.log"), done: make(chan struct{}), waiting: map[int64]chan reply{}}
	log, err := os.Create(d.log)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close() // the child has its own file descriptor
	cmd := exec.Command("java", k.javaArgsWith(jvm, "Driver")...)
	cmd.Stderr = log
	d.in, err = cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatalf("start the Java client: %v", err)
	}
	go d.read(out)
	t.Cleanup(func() {
		d.in.Close() // the driver exits when stdin closes, so it also exits if the test binary dies
		_ = cmd.Process.Kill()
		<-d.done
		_ = cmd.Wait() // the error only reports the kill
		if t.Failed() {
			text, _ := os.ReadFile(d.log)
			t.Logf("tail of driver.log:\n%s", text[max(0, len(text)-4096):])
		}
	})
	return d
}

// read delivers each reply to the call that is waiting for it.
func (d *Driver) read(out io.Reader) {
	defer close(d.done)
	lines := bufio.NewReader(out)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return
		}
		var r reply
		if json.Unmarshal(line, &r) != nil {
			continue // Apache Kafka code wrote to the real stdout
		}
		d.mu.Lock()
		wait := d.waiting[r.ID]
		delete(d.waiting, r.ID)
		d.mu.Unlock()
		if wait != nil {
			wait <- r // buffered
		}
	}
}

// Do runs a command from java/*Commands.java and decodes its result into out, unless out is nil. An exception is returned as a *JavaError.
func (d *Driver) Do(ctx context.Context, op string, args Args, out any) error {
	command := Args{"op": op}
	for name, value := range args {
		command[name] = value
	}
	wait := make(chan reply, 1)
	if err := d.send(command, wait); err != nil {
		return fmt.Errorf("%s: %w", op, err)
	}
	select {
	case r := <-wait:
		if r.Class != "" {
			return fmt.Errorf("%s: %w", op, &JavaError{Class: r.Class, Message: r.Message})
		}
		if out == nil {
			return nil
		}
		return json.Unmarshal(r.Result, out)
	case <-d.done:
		return fmt.Errorf("%s: the Java client has exited", op)
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", op, ctx.Err())
	}
}

// send assigns an ID to a command and writes it to the driver.
func (d *Driver) send(command Args, wait chan reply) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.next++
	command["id"] = d.next
	line, err := json.Marshal(command)
	if err != nil {
		return err
	}
	d.waiting[d.next] = wait
	_, err = d.in.Write(append(line, '\n'))
	return err
}

// Tool runs an Apache Kafka tool in the driver's JVM. Tools run one at a time.
func (d *Driver) Tool(ctx context.Context, tool Tool, args ...string) (Output, error) {
	return d.ToolWithInput(ctx, "", tool, args...)
}

// ToolWithInput is like Tool, but also provides the tool's standard input.
func (d *Driver) ToolWithInput(ctx context.Context, stdin string, tool Tool, args ...string) (Output, error) {
	var o Output
	err := d.Do(ctx, "tool", Args{"class": d.kit.class(tool), "args": args, "stdin": stdin}, &o)
	return o, err
}

// IsJava reports whether err is a Java exception of the given class.
func IsJava(err error, class string) bool {
	var e *JavaError
	return errors.As(err, &e) && e.Class == class
}
