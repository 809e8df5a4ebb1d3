package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/minisr"
	"kvorum/protocol/errcode"
	"kvorum/quorum/controller"
	"kvorum/security/link"
)

// minISRTimeout limits the query of one broker endpoint, including connecting. The client's UpdateFeatures request waits for the query.
const minISRTimeout = 2 * time.Second

// staticMinISRs queries the brokers for the min.insync.replicas in their config files, if the decision on req depends on it.
func (c *Controller) staticMinISRs(ctx context.Context, caller controller.Caller, req *kmsg.UpdateFeaturesRequest) map[kafka.BrokerID]minisr.Report {
	state := c.State()
	if !state.Active || !controller.NeedsStaticMinISRs(controller.Input{Image: state.Image, Caller: caller}, req) {
		return nil
	}
	brokers := slices.Collect(state.Image.Brokers())
	reports := make([]minisr.Report, len(brokers))
	var all sync.WaitGroup
	for i, b := range brokers {
		all.Go(func() {
			reports[i].Problem = "the broker has no listener that the active controller can use"
			for _, at := range c.cfg.Core.UsableEndpoints(b) {
				text, err := c.staticMinISR(ctx, b.ID, at)
				if err == nil {
					reports[i] = minisr.Parse(text)
					return
				}
				reports[i].Problem = err.Error()
			}
		})
	}
	all.Wait()
	byID := make(map[kafka.BrokerID]minisr.Report, len(brokers))
	for i, b := range brokers {
		byID[b.ID] = reports[i]
	}
	return byID
}

// staticMinISR ignores the broker's dynamic configs, because the controller has a more recent view of them.
func (c *Controller) staticMinISR(ctx context.Context, id kafka.BrokerID, at image.Endpoint) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, minISRTimeout)
	defer cancel()
	conn, err := link.Open(ctx, at.At(), link.Options{Dial: c.cfg.Dial, ClientID: clientID, Peer: peerName(at), MaxResponse: maxFollowResponse})
	if err != nil {
		return "", err
	}
	defer conn.Close()
	resp, err := conn.Do(ctx, &kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(id)), ConfigNames: []string{minisr.Key}},
	}})
	if err != nil {
		return "", err
	}
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		if err := errcode.Code(r.ErrorCode).Err(); err != nil {
			return "", fmt.Errorf("the active controller's DescribeConfigs request failed: %w", err)
		}
		for _, entry := range r.Configs {
			for _, s := range entry.ConfigSynonyms {
				if s.Value != nil && (s.Source == kmsg.ConfigSourceStaticBrokerConfig || s.Source == kmsg.ConfigSourceDefaultConfig) {
					return *s.Value, nil
				}
			}
		}
	}
	return "", errors.New("the broker did not report the config")
}
