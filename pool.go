package frostfed

import (
	"context"

	"github.com/frostfed/frostfed/internal/member"
)

// PoolConfig holds one member's own settings for a federation with [Terms.Pool]. [member.PoolConfig] documents the
// fields.
type PoolConfig = member.PoolConfig

// PoolAddress returns the address that the pool's coinbases should pay, or [ErrNoPool]. It waits until the founding is
// complete. Each change of members brings a new address, and older addresses keep working.
func (m *Member) PoolAddress(ctx context.Context) (string, error) { return m.inner.Pool().Address(ctx) }
