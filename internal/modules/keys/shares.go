package keys

import (
	"bytes"
	"slices"

	"github.com/frostfed/frostfed/crypto/reshare"
	"github.com/frostfed/frostfed/crypto/rfc9591"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/protocols/frost/sign"
	"github.com/frostfed/frostfed/protocols/module"
)

const tagShareID = "frostfed/v1/keys/sharing"

// A holding is this member's shares of the keys of one record. It exists only in memory (K9).
type holding struct {
	committee module.Committee
	self      int // index in the committee

	// These lists are indexed by Key.Position.
	keys      []reshare.Key
	suiteKeys []*rfc9591.Key // empty for Bitcoin keys
	secrets   [][]byte
}

// Share returns this member's share of a live key for the current committee. Each call returns a fresh copy, which the
// caller owns. The ID differs between committees, because the shares do.
//
// A job computes the shares after each start and each handover, and Share returns false until that job is done. Advance
// then reports a change.
func (r *Reactor) Share(public []byte) (sign.Key, bool) {
	i := r.state.indexOfPublic(public)
	if i < 0 {
		return sign.Key{}, false
	}
	key := r.state.keys[i]
	h := r.holding(key)
	if h == nil {
		return sign.Key{}, false
	}

	share, err := h.share(key)
	if err != nil {
		return sign.Key{}, false // Only a faulty member can arrange a share that cannot sign, and only for itself.
	}
	id := module.Sum(tagShareID, slices.Concat(key.Record[:], key.Public))
	return sign.Key{ID: id, Participants: slices.Clone(h.committee.Members), Share: share}, true
}

func (h *holding) share(key Key) (sign.Share, error) {
	secret := h.secrets[key.Position]
	if key.Suite == Bitcoin {
		return sign.BitcoinShare{
			T:         key.Threshold(len(h.committee.Members)),
			ThreshPK:  [33]byte(key.Public),
			PubShares: xslices.Map(h.keys[key.Position].PublicShares, func(b []byte) [33]byte { return [33]byte(b) }),
			SecShare:  bytes.Clone(secret),
		}, nil
	}
	public := h.suiteKeys[key.Position]
	share, err := public.NewShare(h.self, secret)
	return sign.SuiteShare{Key: public, Share: share}, err
}

// holding returns the shares that include a key's, or nil if this member does not have them.
func (r *Reactor) holding(key Key) *holding {
	h, _ := r.holdings[key.Record].get()
	return h
}

// advanceShares starts a job for each record that is new, and wipes the shares of records that are no longer live.
func (r *Reactor) advanceShares(local module.Local, out *module.Effects) {
	for hash, f := range r.holdings {
		if !slices.ContainsFunc(r.state.keys, func(key Key) bool { return key.Record == hash }) {
			if h, ok := f.get(); ok {
				wipe(h.secrets)
			}
			delete(r.holdings, hash)
		}
	}

	committee := local.Committee()
	self := slices.Index(committee.Members, local.Self())
	if self < 0 {
		return
	}
	for _, key := range r.state.keys {
		if r.holdings[key.Record] != nil {
			continue
		}

		// The job passes on an error of loadRecord, so that Waits finds it in the future.
		rec, err := loadRecord(local, key.Record)
		hostSecret := r.cfg.HostSecret
		r.holdings[key.Record] = startJob(&r.jobs, out, func() (*holding, error) {
			if err != nil {
				return nil, err
			}
			return newHolding(rec, key, committee, self, hostSecret)
		})
	}
}

// newHolding computes a member's shares from r, the record of key. All keys of a record have the same suite and
// threshold. It is slow.
func newHolding(r record, key Key, committee module.Committee, self int, secret func() [32]byte) (*holding, error) {
	h := &holding{committee: committee, self: self, keys: r.keys}
	if key.Suite != Bitcoin {
		for _, shared := range r.keys {
			public, err := shared.RFC9591(key.Suite, key.Threshold(len(committee.Members)))
			if err != nil {
				return nil, err
			}
			h.suiteKeys = append(h.suiteKeys, public)
		}
	}

	var err error
	h.secrets, err = r.secretShares(secret())
	if err != nil {
		return nil, err
	}
	return h, nil
}

func wipe(secrets [][]byte) {
	for _, secret := range secrets {
		clear(secret)
	}
}
