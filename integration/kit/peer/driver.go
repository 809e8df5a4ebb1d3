package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"testing"

	"kvorum/integration/kit/process"
)

// Driver is a JVM that runs Apache Kafka's clients and tools on command, concurrently, so that a test starts only one JVM. See java/Driver.java.
type Driver struct {
	kit *Kit
	jvm *process.Process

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
	d := &Driver{kit: k, waiting: map[int64]chan reply{}}
	d.jvm = process.Start(t, process.Spec{
		Name: "the Java client", Path: "java", Args: k.javaArgsWith(jvm, "Driver"), Log: filepath.Join(t.TempDir(), "driver.log"), OnLine: d.deliver,
	})
	return d
}

// deliver passes a reply to the call that is waiting for it.
func (d *Driver) deliver(line string) {
	var r reply
	if json.Unmarshal([]byte(line), &r) != nil {
		return // Apache Kafka code wrote to the real stdout.
	}
	d.mu.Lock()
	wait := d.waiting[r.ID]
	delete(d.waiting, r.ID)
	d.mu.Unlock()
	if wait != nil {
		wait <- r // buffered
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
	case <-d.jvm.Done():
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
	_, err = d.jvm.Input.Write(append(line, '\n'))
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
