//go:build processes

package mirroring

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareGroup has a config, and has acknowledged all records at the source. laggingGroup has all but the first record as its backlog.
const (
	jobsTopic    = "jobs"
	shareGroup   = "workers"
	finishedJobs = 3
	laggingGroup = "lagging"
)

// startShareGroups creates both share groups at the source.
func (m *migration) startShareGroups() {
	s := m.source
	s.createTopic(jobsTopic, 1, nil)
	alter := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: shareGroup,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	s.Eventually("the config of "+shareGroup, func(ctx context.Context) error {
		resp, err := alter.RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
	s.awaitShareConfig()
	for range finishedJobs {
		s.produce(s.client, &kgo.Record{Topic: jobsTopic})
	}
	s.work(shareGroup, 0, finishedJobs)
	reset := &kmsg.AlterShareGroupOffsetsRequest{GroupID: laggingGroup, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: jobsTopic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}},
	}}}
	s.Eventually("the start offset of "+laggingGroup, func(ctx context.Context) error {
		resp, err := reset.RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// continueShareGroups checks that both groups continue at the destination where they stopped.
func (m *migration) continueShareGroups() {
	s := m.destination
	s.awaitShareConfig()
	s.produce(s.client, &kgo.Record{Topic: jobsTopic})
	s.work(laggingGroup, 1, finishedJobs)
	s.work(shareGroup, finishedJobs, 1)
}

func (s *site) awaitShareConfig() {
	s.t.Helper()
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: shareGroup, ConfigNames: []string{"share.auto.offset.reset"},
	}}}
	for _, id := range s.ids {
		s.Eventually(fmt.Sprintf("the config of %s on broker %d", shareGroup, id), func(ctx context.Context) error {
			resp, err := req.RequestWith(ctx, s.client.Broker(int(id)))
			if err == nil && (len(resp.Resources[0].Configs) != 1 || *resp.Resources[0].Configs[0].Value != "earliest") {
				err = errors.New("the broker has another value")
			}
			return err
		})
	}
}

// work acknowledges count records as a member of a share group. They must start at the given offset.
func (s *site) work(group string, next, count int64) {
	s.t.Helper()
	member, ctx := s.NewClient(kgo.ShareGroup(group), kgo.ConsumeTopics(jobsTopic)), s.context()
	defer member.Close()
	for end := next + count; next < end; {
		fetches := member.PollFetches(ctx)
		if ctx.Err() != nil {
			s.t.Fatalf("%s: the share group does not receive offset %d: %v", s.name, next, fetches.Errors())
		}
		for r := range fetches.RecordsAll() {
			if r.Offset != next {
				s.t.Fatalf("%s: the share group receives offset %d, want %d", s.name, r.Offset, next)
			}
			r.Ack(kgo.AckAccept)
			next++
		}
	}
	if err := member.FlushAcks(ctx); err != nil {
		s.t.Fatal(err)
	}
}
