package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/errcode"
	"kvorum/quorum/raft"
	"kvorum/security/link"
)

const (
	// autoJoinInterval is the delay before each attempt to become a voter. The delay before the first attempt lets the other controllers learn this
	// controller's log position.
	autoJoinInterval = time.Second
	// addVoterTimeout is how long the active controller may take to write the new voter set.
	addVoterTimeout = 30 * time.Second
)

// voterRequest returns the request that adds this node as a voter. While this node is still catching up, the request is rejected immediately so that
// it does not block other quorum changes.
func voterRequest(meta *nodedir.MetaProperties, endpoints []image.Endpoint) *kmsg.AddRaftVoterRequest {
	req := kmsg.NewPtrAddRaftVoterRequest()
	cluster := meta.ClusterID
	req.ClusterID, req.TimeoutMillis = &cluster, int32(addVoterTimeout.Milliseconds())
	req.VoterID, req.VoterDirectoryID, req.AckWhenCommitted = int32(meta.NodeID), meta.DirectoryID, false
	for _, e := range endpoints {
		l := kmsg.NewAddRaftVoterRequestListener()
		l.Name, l.Host, l.Port = e.Name, e.Host, e.Port
		req.Listeners = append(req.Listeners, l)
	}
	return req
}

// autoJoinQuorum asks the active controller to add this controller as a voter, and retries until it is one (controller.quorum.auto.join.enable).
func (c *controllerRole) autoJoinQuorum(ctx context.Context) {
	lastError := ""
	for clock.Sleep(ctx, autoJoinInterval) {
		if slices.ContainsFunc(c.log.Members(), func(m raft.Member) bool { return m.NodeID == c.meta.NodeID && m.DirectoryID == c.meta.DirectoryID }) {
			return
		}
		if err := c.requestAddVoter(ctx); err != nil && err.Error() != lastError && ctx.Err() == nil {
			lastError = err.Error()
			c.options.Logger.Info("this controller is not a voter yet", "reason", lastError)
		}
	}
}

func (c *controllerRole) requestAddVoter(ctx context.Context) error {
	state := c.ctl.State()
	if state.Voters == nil {
		return errors.New("the metadata log has no voter set yet")
	}
	var req kmsg.Request = c.addVoter
	for _, v := range state.Voters.Voters {
		// After an interrupted replacement, the voter set still has this node's lost directory.
		if v.VoterID == c.meta.NodeID && v.VoterDirectoryID != c.meta.DirectoryID {
			remove := kmsg.NewPtrRemoveRaftVoterRequest()
			remove.ClusterID, remove.VoterID, remove.VoterDirectoryID = c.addVoter.ClusterID, c.addVoter.VoterID, v.VoterDirectoryID
			req = remove
		}
	}
	for _, v := range state.Voters.Voters {
		for _, e := range v.Endpoints {
			if v.VoterID != state.Leader || e.Name != c.cfg.ControllerListener.Name {
				continue
			}
			return c.sendVoterChange(ctx, c.cfg.ControllerListener.At(config.Endpoint{Host: e.Host, Port: e.Port}), req)
		}
	}
	return errors.New("no other controller is active")
}

func (c *controllerRole) sendVoterChange(ctx context.Context, leader kafka.Endpoint, req kmsg.Request) error {
	ctx, cancel := context.WithTimeout(ctx, 2*addVoterTimeout)
	defer cancel()
	conn, err := link.Open(ctx, leader, link.Options{
		Dial: c.dialer.Dial, ClientID: fmt.Sprintf("kvorum-join-%d", c.cfg.ID), Peer: "controller", MaxResponse: 1 << 20, Negotiate: true,
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	response, err := conn.Do(ctx, req)
	if err != nil {
		return err
	}
	var code errcode.Code
	var message *string
	switch resp := response.(type) {
	case *kmsg.AddRaftVoterResponse:
		code, message = errcode.Code(resp.ErrorCode), resp.ErrorMessage
	case *kmsg.RemoveRaftVoterResponse:
		code, message = errcode.Code(resp.ErrorCode), resp.ErrorMessage
	}
	if code != errcode.None && code != errcode.DuplicateVoter && message != nil {
		return errors.New(*message)
	}
	if code == errcode.DuplicateVoter {
		return nil // the change is already in progress
	}
	return code.Err()
}
