//go:build linux

package steps

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"kvorum/integration/torture/age"
	"kvorum/integration/torture/plan"
	"kvorum/integration/torture/site"
	"kvorum/internal/clock"
)

var clusterActions = []kind{
	{plan.Kind{Name: "reassign", Weight: 6, Longest: 3}, step.reassign},
	{plan.Kind{Name: "elect", Weight: 3, Longest: 1}, step.elect},
	{plan.Kind{Name: "move-log-dir", Weight: 4, Longest: 1, Needs: func(l plan.Layout) bool { return l.TwoLogDirs }}, step.moveToOtherDisk},
	{plan.Kind{Name: "certificate", Weight: 2, Longest: 1}, step.renewCertificate},
}

// somePartitions returns up to four partitions of any topics, including internal ones. It returns none if the cluster does not respond.
func (s step) somePartitions(ctx context.Context, admin *kadm.Client) (partitions []kadm.PartitionDetail) {
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil
	}
	for _, t := range topics.Sorted() {
		partitions = append(partitions, t.Partitions.Sorted()...)
	}
	s.rand.Shuffle(len(partitions), func(i, j int) { partitions[i], partitions[j] = partitions[j], partitions[i] })
	return partitions[:min(len(partitions), 4)]
}

// reassign changes only the preferred leader if the cluster has three brokers.
func (s step) reassign(ctx context.Context) error {
	c, moves := s.node.Cluster, ""
	client := c.NewClient()
	defer client.Close()
	for _, p := range s.somePartitions(ctx, kadm.NewClient(client)) {
		brokers := c.Brokers()
		order := s.rand.Perm(len(brokers))
		moves += fmt.Sprintf(" %s-%d=%d,%d,%d", p.Topic, p.Partition, brokers[order[0]].ID, brokers[order[1]].ID, brokers[order[2]].ID)
	}
	if moves == "" {
		return errSkipped
	}
	err := try(c.Run(ctx, "partitions move --no-wait%s", moves))
	if s.oneIn(4) && s.hold(ctx, "the reassignment") == nil {
		c.Run(ctx, "partitions cancel")
	}
	return err
}

func (s step) elect(ctx context.Context) error {
	return try(s.node.Cluster.Run(ctx, "partitions elect"))
}

func (s step) moveToOtherDisk(ctx context.Context) error {
	if s.node.Roles == site.Controller {
		s.node = plan.Pick(s.rand, s.node.Cluster.Brokers()...)
	}
	client := s.node.Cluster.NewClient()
	defer client.Close()
	admin := kadm.NewClient(client)
	var partitions kadm.TopicsSet
	for _, p := range s.somePartitions(ctx, admin) {
		if slices.Contains(p.Replicas, s.node.ID) {
			partitions.Add(p.Topic, p.Partition)
		}
	}
	dirs, err := admin.DescribeBrokerLogDirs(ctx, s.node.ID, partitions)
	if err != nil || len(dirs) == 0 || len(partitions) == 0 {
		return errSkipped
	}
	dir := plan.Pick(s.rand, dirs.Sorted()...).Dir
	results, err := admin.AlterBrokerReplicaLogDirs(ctx, s.node.ID, kadm.AlterReplicaLogDirsReq{dir: partitions})
	results.Each(func(r kadm.AlterReplicaLogDirsResponse) { err = cmp.Or(err, r.Err) })
	if s.note("%v to %s of %v (error: %v)", partitions.Sorted(), filepath.Base(dir), s.node, err); err != nil {
		return fmt.Errorf("%w: %w", errRejected, err)
	}
	return nil
}

// renewCertificate ages a certificate until shortly before its expiry, and renews it when health warns. A node that does not reload it loses
// its connections.
func (s step) renewCertificate(ctx context.Context) error {
	if !s.renewing.TryLock() {
		return errSkipped
	}
	defer s.renewing.Unlock()
	c, file, authority := s.node.Cluster, "listener.pem", "ca"
	if s.node.Roles != site.Broker && s.oneIn(2) {
		file, authority = "raft.pem", "raft-ca"
	}
	s.shortenValidity(filepath.Join(s.node.Dir, file), filepath.Join(c.Dir, "authorities", authority), age.Week+age.Day)
	subject := fmt.Sprintf("%s of %v expires soon", file, s.node)
	resolved := c.Expect(site.Problem{Description: subject, Warning: "certificate", Node: s.node})
	s.note("%s", subject)
	waiting, cancel := context.WithTimeout(ctx, age.Week)
	defer cancel()
	for clock.Sleep(waiting, 8*time.Second) && !c.Health(waiting).Mentions("certificate") {
	}
	resolved()
	return c.Run(ctx, "tls renew %s", filepath.Base(s.node.Dir)).Err()
}

func (s step) shortenValidity(path, authorityPath string, remaining time.Duration) {
	authority, err := tls.LoadX509KeyPair(authorityPath+".pem", authorityPath+".key")
	s.Must(err)
	pair, err := tls.LoadX509KeyPair(path, path)
	s.Must(err)
	pair.Leaf.NotAfter = time.Now().Add(remaining)
	signed, err := x509.CreateCertificate(rand.Reader, pair.Leaf, authority.Leaf, pair.Leaf.PublicKey, authority.PrivateKey)
	s.Must(err)
	text, err := os.ReadFile(path)
	s.Must(err)
	encode := func(der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}) }
	s.ReplaceFile(path, bytes.Replace(text, encode(pair.Leaf.Raw), encode(signed), 1))
}
