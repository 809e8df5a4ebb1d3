package helm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"kvorum/integration/kit/process"
	"kvorum/internal/clock"
)

const pollInterval = 200 * time.Millisecond

// pod runs the containers of a pod as the kubelet would. Each container is a process in the pod's network namespace. It runs as the pod's user, in a
// root directory that has only the image's files and the container's volumes.
type pod struct {
	podObject
	k       *kubernetes
	ctx     context.Context // done when the pod is deleted
	delete  context.CancelFunc
	host    int
	volumes map[string]string // local directories, by volume name
}

// reconcile starts and stops pods and proxies as the objects in the namespace change, until the test ends.
func (k *kubernetes) reconcile() {
	for clock.Sleep(k.Context(), pollInterval) {
		var s state
		if errors.Join(k.call("GET", core("pods"), nil, &s.pods), k.call("GET", core("services"), nil, &s.services),
			k.call("GET", "/apis/networking.k8s.io/v1/namespaces/"+namespace+"/ingresses", nil, &s.ingresses)) != nil {
			continue
		}
		k.mu.Lock()
		k.state = s
		k.mu.Unlock()
		k.reconcileNetwork(&s)
		k.reconcilePods(s.pods.Items)
	}
}

func (k *kubernetes) reconcilePods(objects []podObject) {
	live := map[string]bool{}
	for _, o := range objects {
		live[o.Metadata.UID] = o.Metadata.DeletionTimestamp == ""
		if o.Spec.NodeName == "" || k.pods[o.Metadata.UID] != nil { // Only this goroutine changes k.pods.
			continue
		}
		p := &pod{podObject: o, k: k, host: k.host(o.hostKey()), volumes: map[string]string{}}
		p.ctx, p.delete = context.WithCancel(k.Context())
		k.mu.Lock()
		k.pods[o.Metadata.UID] = p
		k.mu.Unlock()
		k.workers.Go(p.run)
	}
	for uid, p := range k.pods {
		if !live[uid] {
			p.delete()
		}
	}
}

// hostKey identifies the pod's network namespace. Jobs open no port, so they share one.
func (p *podObject) hostKey() string {
	if p.Spec.Subdomain == "" {
		return "jobs"
	}
	return p.Metadata.Name
}

func (p *pod) run() {
	phase := "Failed"
	if p.retry(p.createVolumes) && !slices.ContainsFunc(p.Spec.InitContainers, func(c container) bool { return !p.runContainer(&c) }) &&
		p.runContainer(&p.Spec.Containers[0]) {
		phase = "Succeeded"
	}
	p.report(phase, "False")
	<-p.ctx.Done()
	// The request fails if the API server has already removed the pod.
	_ = p.k.call("DELETE", core("pods/"+p.Metadata.Name), object{"gracePeriodSeconds": 0, "preconditions": object{"uid": p.Metadata.UID}}, nil)
}

// retry calls try until it succeeds, and returns false if the pod is deleted first.
func (p *pod) retry(try func() error) bool {
	for last := ""; p.ctx.Err() == nil; clock.Sleep(p.ctx, time.Second) {
		err := try()
		if err == nil {
			return true
		}
		if err.Error() != last && p.ctx.Err() == nil {
			last = err.Error()
			p.k.Logf("pod %s: %v", p.Metadata.Name, err)
		}
	}
	return false
}

// runContainer runs a container according to the restart policy, and reports whether it exited with status 0.
func (p *pod) runContainer(c *container) (succeeded bool) {
	p.retry(func() error {
		command, err := p.command(c, c.Args)
		if err != nil {
			return err
		}
		running := process.Start(p.k, process.Spec{Name: p.Metadata.Name, Path: command[0], Args: command[1:], Log: p.log(c.Name)})
		err = p.supervise(c, running)
		if succeeded = err == nil; p.Spec.RestartPolicy == "Never" {
			return nil
		}
		return err
	})
	return succeeded
}

// supervise probes a container until it exits, and stops the container if the pod is deleted.
func (p *pod) supervise(c *container, running *process.Process) error {
	for ready := len(c.StartupProbe.Exec.Command) == 0; ; {
		select {
		case <-running.Done():
			return running.Err()
		case <-p.ctx.Done():
			if hook := c.Lifecycle.PreStop.Exec.Command; len(hook) > 0 {
				if _, err := p.exec("", hook[1:]...); err != nil && p.k.Context().Err() == nil {
					p.k.Logf("preStop hook: %v", err)
				}
			}
			if p.k.Context().Err() != nil {
				running.Kill()
			}
			return running.Stop(waitTimeout)
		case <-time.After(time.Second):
			if !ready && p.probe(c) == nil {
				ready = true
				p.report("Running", "True")
			}
		}
	}
}

// probe runs the startup, liveness and readiness probes once.
func (p *pod) probe(c *container) error {
	if _, err := p.exec("", c.StartupProbe.Exec.Command[1:]...); err != nil {
		return err
	}
	_, live := p.get(c.LivenessProbe.HTTPGet.Port, c.LivenessProbe.HTTPGet.Path)
	_, ready := p.get(c.ReadinessProbe.HTTPGet.Port, c.ReadinessProbe.HTTPGet.Path)
	return errors.Join(live, ready)
}

// get sends an HTTP request to a named port of the pod.
func (p *pod) get(port, path string) (string, error) {
	req, err := http.NewRequestWithContext(p.ctx, "GET", fmt.Sprintf("http://%s:%d%s", p.k.network.Address(p.host), p.port(port), path), nil)
	if err != nil {
		return "", err
	}
	return send(req, &http.Transport{})
}

func (p *pod) report(phase, ready string) {
	status := object{"phase": phase, "conditions": []object{{"type": "Ready", "status": ready, "lastTransitionTime": time.Now().Format(time.RFC3339)}}}
	// The request fails only if the pod no longer exists.
	_ = p.k.call("PATCH", core("pods/"+p.Metadata.Name+"/status"), object{"metadata": object{"uid": p.Metadata.UID}, "status": status}, nil)
}

func (p *pod) path(elements ...string) string {
	return p.k.path("pods", p.Metadata.UID, filepath.Join(elements...))
}

func (p *pod) log(container string) string { return p.path(container + ".log") }

// exec runs kvorum in the pod's main container.
func (p *pod) exec(input string, args ...string) (string, error) {
	command, err := p.command(&p.Spec.Containers[0], args)
	if err != nil {
		return "", err
	}
	return p.k.execute(command, input, fmt.Sprintf("pod %s: kvorum %s", p.Metadata.Name, strings.Join(args, " ")))
}

// execute runs a command and returns its standard output.
func (k *kubernetes) execute(command []string, input, description string) (string, error) {
	ctx, cancel := context.WithTimeout(k.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	var stderr strings.Builder
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s%s", description, err, out, &stderr)
	}
	return string(out), err
}

// command returns the command line that runs kvorum in a container.
func (p *pod) command(c *container, args []string) ([]string, error) {
	variables, err := p.environment(c)
	if err != nil {
		return nil, err
	}
	chroot, err := exec.LookPath("chroot")
	if err != nil {
		return nil, err
	}
	command := append(p.k.network.Wrap(p.host), "sh", "-c", `mount --all --fstab "$0" && exec "$@"`, p.path(c.Name+".fstab"), "env", "-i")
	var references []string
	for name, value := range variables {
		command, references = append(command, name+"="+value), append(references, "$("+name+")", value)
	}
	user := p.Spec.SecurityContext
	command = append(command, chroot, fmt.Sprintf("--userspec=%d:%d", user.RunAsUser, user.RunAsGroup), fmt.Sprintf("--groups=%d", user.FSGroup),
		p.path("root", c.Name), "/usr/bin/kvorum")
	for _, arg := range args {
		command = append(command, strings.NewReplacer(references...).Replace(arg))
	}
	return command, nil
}

func (p *pod) environment(c *container) (map[string]string, error) {
	variables := map[string]string{"PATH": "/usr/bin", "HOME": "/var/lib/kafka"}
	variables["KUBERNETES_SERVICE_HOST"], variables["KUBERNETES_SERVICE_PORT"], _ = net.SplitHostPort(p.k.proxied)
	for _, v := range c.Env {
		value, from := v.Value, v.ValueFrom
		if from.FieldRef != nil {
			value = p.field(*from.FieldRef)
		}
		if ref := cmp.Or(from.ConfigMapKeyRef, from.SecretKeyRef); ref != nil {
			data, err := p.k.data(ref.Name, ref == from.SecretKeyRef)
			if err != nil {
				return nil, err
			}
			value = string(data[ref.Key])
		}
		variables[v.Name] = value
	}
	return variables, nil
}

// data returns the contents of a ConfigMap or Secret.
func (k *kubernetes) data(name string, secret bool) (map[string][]byte, error) {
	if secret {
		var s struct{ Data map[string][]byte }
		err := k.call("GET", core("secrets/"+name), nil, &s)
		return s.Data, err
	}
	var c struct{ Data map[string]string }
	err := k.call("GET", core("configmaps/"+name), nil, &c)
	data := map[string][]byte{}
	for key, value := range c.Data {
		data[key] = []byte(value)
	}
	return data, err
}

// createRoot creates a container's root directory, which only root can write to, and the list of its mounts.
func (p *pod) createRoot(c *container) {
	root := filepath.Join("pods", p.Metadata.UID, "root", c.Name)
	p.k.write(filepath.Join(root, "etc/kafka/docker/server.properties"), p.k.imageProperties)
	fstab := fmt.Sprintf("proc %s proc X-mount.mkdir\n", p.k.path(root, "proc"))
	bind := func(from, to, options string) {
		fstab += fmt.Sprintf("%s %s none bind,%s\n", from, p.k.path(root, to), options)
	}
	for to, from := range map[string]string{"usr/bin/kvorum": p.k.binary, "etc/hosts": p.k.path("hosts")} {
		p.k.write(filepath.Join(root, to), nil)
		bind(from, to, "ro")
	}
	for _, dir := range []string{"/lib", "/lib64"} { // Unlike a release, the binary under test can be linked dynamically.
		if _, err := os.Stat(dir); err == nil {
			bind(dir, dir, "ro,X-mount.mkdir")
		}
	}
	for _, m := range c.VolumeMounts {
		bind(p.volumes[m.Name], m.MountPath, map[bool]string{true: "ro", false: "rw"}[m.ReadOnly]+",X-mount.mkdir")
	}
	p.k.write(filepath.Join("pods", p.Metadata.UID, c.Name+".fstab"), []byte(fstab))
}
