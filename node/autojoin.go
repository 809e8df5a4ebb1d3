package node

import (
	"context"
	stderrors "errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kvorum/config"
	"kvorum/internal/clock"
	"kvorum/internal/kafka"
	"kvorum/metadatalog/image"
	"kvorum/metadatalog/nodedir"
	"kvorum/protocol/errors"
	"kvorum/protocol/link"
	"kvorum/quorum/raft"
)

const (
	// askForVoteEvery is the pause between two questions. The first is asked when the other controllers
	// have heard how far this one is.
	askForVoteEvery = time.Second
	// voteTime is how long the active controller may take to write the voter set.
	voteTime = 30 * time.Second
)

// voterRequest asks for a vote for this node. While this one is behind it is refused at once: others may
// want to change the quorum meanwhile.
func voterRequest(meta *nodedir.MetaProperties, endpoints []image.Endpoint) *kmsg.AddRaftVoterRequest {
	req := kmsg.NewPtrAddRaftVoterRequest()
	cluster := meta.ClusterID
	req.ClusterID, req.TimeoutMillis = &cluster, int32(voteTime.Milliseconds())
	req.VoterID, req.VoterDirectoryID, req.AckWhenCommitted = int32(meta.NodeID), meta.DirectoryID, false
	for _, e := range endpoints {
		l := kmsg.NewAddRaftVoterRequestListener()
		l.Name, l.Host, l.Port = e.Name, e.Host, e.Port
		req.Listeners = append(req.Listeners, l)
	}
	return req
}

// askForVote asks the active controller for a vote until this one has it
// (controller.quorum.auto.join.enable).
func (c *controllerRole) askForVote(ctx context.Context) {
	said := ""
	for clock.Rest(ctx, askForVoteEvery) {
		if slices.ContainsFunc(c.log.Members(), func(m raft.Member) bool { return m.NodeID == c.meta.NodeID && m.DirectoryID == c.meta.DirectoryID }) {
			return
		}
		if err := c.requestVote(ctx); err != nil && err.Error() != said && ctx.Err() == nil {
			said = err.Error()
			c.options.Logger.Info("this controller has no vote yet", "because", said)
		}
	}
}

func (c *controllerRole) requestVote(ctx context.Context) error {
	state := c.ctl.State()
	if state.Voters == nil {
		return stderrors.New("the metadata log says nothing of the controllers yet")
	}
	var req kmsg.Request = c.wanted
	for _, v := range state.Voters.Voters {
		// After an interrupted replacement, the voter set still has this node's lost directory.
		if v.VoterID == c.meta.NodeID && v.VoterDirectoryID != c.meta.DirectoryID {
			remove := kmsg.NewPtrRemoveRaftVoterRequest()
			remove.ClusterID, remove.VoterID, remove.VoterDirectoryID = c.wanted.ClusterID, c.wanted.VoterID, v.VoterDirectoryID
			req = remove
		}
	}
	for _, v := range state.Voters.Voters {
		for _, e := range v.Endpoints {
			if v.VoterID != state.Leader || e.Name != c.cfg.ControllerListener.Name {
				continue
			}
			return c.requestVoteAt(ctx, c.cfg.ControllerListener.At(config.Endpoint{Host: e.Host, Port: e.Port}), req)
		}
	}
	return stderrors.New("no other controller is active")
}

func (c *controllerRole) requestVoteAt(ctx context.Context, leader kafka.Endpoint, req kmsg.Request) error {
	ctx, cancel := context.WithTimeout(ctx, 2*voteTime)
	defer cancel()
	conn, err := link.Open(ctx, leader, link.Options{
		Dial: c.dialer.Dial, ClientID: fmt.Sprintf("kvorum-join-%d", c.cfg.ID), Peer: "controller", MaxAnswer: 1 << 20, Negotiate: true,
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	answer, err := conn.Do(ctx, req)
	if err != nil {
		return err
	}
	var code errors.Code
	var message *string
	switch resp := answer.(type) {
	case *kmsg.AddRaftVoterResponse:
		code, message = errors.Code(resp.ErrorCode), resp.ErrorMessage
	case *kmsg.RemoveRaftVoterResponse:
		code, message = errors.Code(resp.ErrorCode), resp.ErrorMessage
	}
	if code != errors.None && code != errors.DuplicateVoter && message != nil {
		return stderrors.New(*message)
	}
	if code == errors.DuplicateVoter {
		return nil // it is being done
	}
	return code.Err()
}
