package main

import (
	"context"
	"errors"

	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
)

// askMember returns the federation's network and its present address. The address changes with the members.
func askMember(ctx context.Context, socket string) (bitcoin.Network, string, error) {
	member, err := client.Dial(client.Target{Address: socket})
	if err != nil {
		return 0, "", err
	}
	status, err := member.GetStatus(ctx, &pb.GetStatusRequest{})
	if err != nil {
		return 0, "", err
	}
	p, err := member.GetPool(ctx, &pb.GetPoolRequest{})
	if err != nil {
		return 0, "", err
	}
	if p.Address == "" {
		return 0, "", errors.New("the federation has no address yet")
	}
	network, err := bitcoin.ParseNetwork(status.Network)
	return network, p.Address, err
}
