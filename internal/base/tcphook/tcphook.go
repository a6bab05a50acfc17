// Package tcphook lets this module's tests replace TCP below a complete member, without a setting in the public API.
// The replacement travels in the context with which the member is opened.
package tcphook

import (
	"context"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/transport"
)

// NewTransport creates the transport of one host.
type NewTransport = func(transport.Upgrader, network.ResourceManager) (transport.Transport, error)

type key struct{}

// With returns a context that carries a replacement for TCP. Nil replaces nothing.
func With(ctx context.Context, replacement NewTransport) context.Context {
	return context.WithValue(ctx, key{}, replacement)
}

// From returns the replacement in a context, or nil.
func From(ctx context.Context) NewTransport {
	replacement, _ := ctx.Value(key{}).(NewTransport)
	return replacement
}
