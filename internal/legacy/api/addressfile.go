package api

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"log/slog"
	"os"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/durable"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/protocols"
)

// PoolAddress is the address that a pool's coinbase pays, as /pool/address answers and KeepAddress writes it.
type PoolAddress struct {
	Height  uint32 `json:"height,omitempty"` // of the block; not in the file
	Address string `json:"address"`
	Script  string `json:"script"`          // hex
	Until   uint32 `json:"until,omitempty"` // last block that surely pays it; 0: no end is known
	// Next is what the block after Until pays; nil while this member does not know.
	Next *PoolAddress `json:"next,omitempty"`
	// Certificates are for pool nodes that do not trust who answers, see FollowPool. They are not in the file.
	Certificates []*v1.AddressCertificate `json:"certificates,omitempty"`
}

// poolAddressAt returns the address that a block pays; height 0 is the next block. Errors are those of Core.PoolAddressAt.
func poolAddressAt(ctx context.Context, deps Deps, height bitcoin.Height) (PoolAddress, error) {
	return look(ctx, deps.Daemon, func(core *federation.Core) (PoolAddress, error) {
		if height == 0 {
			if _, _, err := core.PoolAddress(); err != nil {
				return PoolAddress{}, err
			}
			height = core.Tip().Height + 1
		}
		at := func(height bitcoin.Height) (out PoolAddress, err error) {
			d, until, err := core.PoolAddressAt(height)
			return PoolAddress{Address: d.Address, Script: hex.EncodeToString(d.Script), Until: uint32(until)}, err
		}
		out, err := at(height)
		if err != nil {
			return out, err
		}
		out.Height, out.Certificates = uint32(height), protocols.Map(core.PoolCertificates(), certificate)
		if out.Until != 0 {
			if next, unknown := at(bitcoin.Height(out.Until) + 1); unknown == nil {
				out.Next = &next
			}
		}
		return out, nil
	})
}

// KeepAddress writes the pool's address to a file whenever it changes, until ctx ends: for pool nodes that read
// files. The file is replaced as a whole. It is deleted when its last block has passed and this member does not know what
// the next one pays.
func KeepAddress(ctx context.Context, deps Deps, path string, log *slog.Logger) {
	events := deps.Daemon.Subscribe()
	defer events.Close()
	for last := []byte(nil); ; {
		if address, err := poolAddressAt(ctx, deps, 0); err == nil {
			address.Height, address.Certificates = 0, nil
			body, _ := json.Marshal(address) // text and numbers
			if !bytes.Equal(body, last) {
				if err := durable.Replace(path, append(bytes.Clone(body), '\n'), 0o644); err != nil {
					log.Error("the pool's address could not be written; pool nodes may pay an old one", "file", path, "err", err)
				} else {
					last = body
				}
			}
		} else if old, stale := staleAddress(ctx, deps, path); stale {
			if err := os.Remove(path); err != nil {
				log.Error("the file with an old address of the pool could not be deleted; pool nodes may pay it", "file", path, "err", err)
			} else {
				log.Warn("deleted the file with the pool's address: its last block has passed, and this member does not know the next address yet", "file", path, "address", old.Address, "until", old.Until)
				last = nil
			}
		}
		for changed := false; !changed; {
			select {
			case <-ctx.Done():
				return
			case e := <-events.C:
				switch e.Decision.(type) {
				case federation.TipChanged, federation.EpochActive, federation.KeyReady:
					changed = true
				}
			}
		}
	}
}

// staleAddress reads what KeepAddress wrote, perhaps in an earlier process, and reports whether the next block is beyond it.
func staleAddress(ctx context.Context, deps Deps, path string) (old PoolAddress, stale bool) {
	raw, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(raw, &old) != nil || old.Address == "" || old.Until == 0 {
		return old, false
	}
	err = deps.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { stale = uint32(core.Tip().Height)+1 > old.Until })
	return old, err == nil && stale
}
