package frostfed

import (
	"context"

	"github.com/frostfed/frostfed/internal/funds"
)

// PoolConfig holds one member's own settings for a federation with [Terms.Pool]. [funds.PoolConfig] documents the
// fields.
type PoolConfig = funds.PoolConfig

// PoolAddress returns the address that the pool's coinbases should pay, or [ErrNoPool]. It waits until the founding is
// complete. Each change of members brings a new address, and older addresses keep working.
func (m *Member) PoolAddress(ctx context.Context) (string, error) { return m.funds.Pool().Address(ctx) }
