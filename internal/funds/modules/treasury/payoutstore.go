package treasury

import (
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/modules/blobmap"
	"github.com/frostfed/frostfed/protocols/module"
)

// volumeSize is the number of bytes of ended payout records that triggers moving them into an archive blob, called a
// volume. Only tests change it.
var volumeSize = 448 << 10

// A payoutStore contains every payout ever accepted (spec treasury-6).
//
// The snapshot lists the hash of every blob and is itself hashed after every entry. A blobmap keeps its blobs small to
// make updates cheap, so it would need one hash for every few dozen payouts. Instead, final records are moved into
// volumes, which are large write-once blobs. That way, a million one-row payouts add about 16 kB to snapshots.
type payoutStore struct {
	// records contains the records that haven't been moved into a volume, keyed by number.
	records *blobmap.Map[*payout]

	// lists contains the payees of each payout that hasn't ended, keyed by payout number.
	lists *blobmap.Map[bitcoin.PayoutList]

	// volumes contains the volume hashes, oldest first. writeVolume appends to it.
	volumes []module.Hash

	// The remaining fields are indexes, which load rebuilds.

	// all contains every record. Payout number n is at index n-1.
	all []*payout

	// byID maps payout IDs to payout numbers.
	byID map[string]uint64

	// byClass lists the payout numbers in each class, in ascending order.
	byClass map[Class][]uint64

	// begun and waiting list the numbers of the payouts with queued rows, in ascending order. A payout is in begun if a
	// payment has been started for it, and in waiting otherwise.
	begun, waiting []uint64

	// queuedAmount is the sum of payout.queuedAmount.
	queuedAmount bitcoin.Sat

	// endedSize is the encoded size of the ended payouts in records.
	endedSize int
}

func newPayoutStore() *payoutStore {
	return &payoutStore{
		records: blobmap.New(encodePayout, decodePayout),
		lists:   blobmap.New(bitcoin.PayoutList.Encode, bitcoin.DecodePayoutList),
		byID:    make(map[string]uint64),
		byClass: make(map[Class][]uint64),
	}
}

func (s *payoutStore) nextNumber() uint64 { return uint64(len(s.all)) + 1 }

func (s *payoutStore) get(number uint64) *payout { return s.all[number-1] }

// find returns the payout with the given ID, or nil.
func (s *payoutStore) find(id string) *payout {
	if number, ok := s.byID[id]; ok {
		return s.get(number)
	}
	return nil
}

func (s *payoutStore) list(number uint64) bitcoin.PayoutList {
	list, _ := s.lists.Get(numberKey(number)) // A deleted list reads as empty.
	return list
}

// queue returns the payouts with queued rows, in the order they're paid. A payout only begins once the funds cover all
// its rows. From then on it takes priority, so that another payout can't spend those funds and leave it half paid.
func (s *payoutStore) queue() []uint64 { return slices.Concat(s.begun, s.waiting) }

// put adds a record with the next number, or replaces a record that hasn't ended.
func (s *payoutStore) put(p *payout) {
	if p.number == s.nextNumber() {
		s.all = append(s.all, p)
	} else {
		s.unindex(s.get(p.number))
	}
	s.records.Set(numberKey(p.number), p)
	s.index(p)
	if p.hasEnded() {
		s.lists.Delete(numberKey(p.number))
		s.endedSize += len(encodePayout(p))
	}
}

func (s *payoutStore) index(p *payout) {
	s.all[p.number-1] = p
	s.byID[p.id] = p.number
	s.byClass[p.class()] = withNumber(s.byClass[p.class()], p.number)
	if len(p.queued) > 0 {
		queue := s.waitQueue(p)
		*queue = withNumber(*queue, p.number)
		s.queuedAmount += p.queuedAmount
	}
}

func (s *payoutStore) unindex(p *payout) {
	s.byClass[p.class()] = withoutNumber(s.byClass[p.class()], p.number)
	if len(p.queued) > 0 {
		queue := s.waitQueue(p)
		*queue = withoutNumber(*queue, p.number)
		s.queuedAmount -= p.queuedAmount
	}
}

// withNumber inserts number into a sorted list, which must not already contain it.
func withNumber(list []uint64, number uint64) []uint64 {
	i, _ := slices.BinarySearch(list, number)
	return slices.Insert(list, i, number)
}

// withoutNumber deletes number from a sorted list, which must contain it.
func withoutNumber(list []uint64, number uint64) []uint64 {
	i, _ := slices.BinarySearch(list, number)
	return slices.Delete(list, i, i+1)
}

// waitQueue returns the list that p belongs in while it has queued rows.
func (s *payoutStore) waitQueue(p *payout) *[]uint64 {
	if p.begun {
		return &s.begun
	}
	return &s.waiting
}

func (s *payoutStore) store(env module.Env) {
	for s.endedSize >= volumeSize {
		s.writeVolume(env)
	}
	s.records.Store(env)
	s.lists.Store(env)
}

// writeVolume moves ended records into a new volume, up to the maximum blob size.
func (s *payoutStore) writeVolume(env module.Env) {
	var volume []byte
	for key, p := range s.records.All() {
		if !p.hasEnded() {
			continue
		}
		record := encodePayout(p)
		if len(volume)+len(record) > module.MaxBlobSize {
			break
		}
		volume = append(volume, record...)
		s.records.Delete(key)
	}
	s.endedSize -= len(volume)
	s.volumes = append(s.volumes, env.PutBlob(volume))
}

// load reads the blobs of a new payoutStore after its maps have been restored.
func (s *payoutStore) load(view module.View) error {
	if err := errors.Join(s.records.Load(view), s.lists.Load(view)); err != nil {
		return err
	}

	var records []*payout
	for _, hash := range s.volumes {
		var volume []*payout
		layout := func(c *codec.Codec) {
			codec.Items(c, &volume, func(p **payout) { codec.New(c, p).layout(c) })
		}
		if !codec.Read(view.Blob(hash), layout) || len(volume) == 0 {
			return fmt.Errorf("volume %v is missing or malformed", hash)
		}
		records = append(records, volume...)
	}

	for _, p := range s.records.All() {
		records = append(records, p)
		if p.hasEnded() {
			s.endedSize += len(encodePayout(p))
		}
	}

	s.all = make([]*payout, len(records))
	for _, p := range records {
		if p.number == 0 || p.number > uint64(len(records)) || s.get(p.number) != nil {
			return fmt.Errorf("payout number %d is out of range or duplicated", p.number)
		}
		s.index(p)
	}
	return nil
}
