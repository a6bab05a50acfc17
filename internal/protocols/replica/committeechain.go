package replica

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/frostfed/frostfed/internal/base/codec"
	"github.com/frostfed/frostfed/internal/protocols/consensus"
	"github.com/frostfed/frostfed/protocols"
	"github.com/frostfed/frostfed/protocols/module"
)

// A succession proves that one committee handed the log over to the next (spec membership-6).
type succession struct {
	slot    uint64            // slot of the closing entry
	proof   []byte            // closing entry with the old committee's certificate
	members []module.MemberID // members of the new committee
}

func (s *succession) layout(c *codec.Codec) {
	codec.Int(c, 8, &s.slot)
	codec.Bytes(c, 3, &s.proof)
	membersLayout(c, &s.members)
}

// A committeeChain is the sequence of committees, starting with the founders. It's never pruned, because a node that
// only knows the charter needs it to verify a snapshot's certificate (spec replica-9). It can be ahead of the state.
type committeeChain struct {
	verify protocols.Verify

	// committees is indexed by number, and successions[i] leads from committees[i] to committees[i+1].
	committees  []module.Committee
	successions []succession
}

// newest returns the latest known committee.
func (cc *committeeChain) newest() module.Committee { return cc.committees[len(cc.successions)] }

// has reports whether a committee is in the chain.
func (cc *committeeChain) has(c module.Committee) bool {
	return c.Number <= cc.newest().Number && cc.committees[c.Number].ID == c.ID
}

// at returns the committee that decides a slot, as far as we know.
func (cc *committeeChain) at(slot uint64) module.Committee {
	number := sort.Search(len(cc.successions), func(i int) bool { return cc.successions[i].slot >= slot })
	return cc.committees[number]
}

// certified returns the entry in proof if that slot's committee decided it, or nil otherwise.
func (cc *committeeChain) certified(slot uint64, proof []byte) *Entry {
	committee := cc.at(slot)
	if _, ok := consensus.VerifyProof(committee.ID, committee.Members, cc.verify, slot, proof); !ok {
		return nil
	}
	return decodeProof(proof)
}

// leadsTo reports whether s agrees with the chain about the committee for its slot and all earlier committees.
func (cc *committeeChain) leadsTo(s *logState) bool {
	want := cc.at(s.slot)
	hash := extendChainHash(module.Hash{}, cc.committees[0], 0)
	for i, closing := range cc.successions[:want.Number] {
		hash = extendChainHash(hash, cc.committees[i+1], closing.slot+1)
	}
	return s.committeeChainHash == hash && equalCommittees(s.committee, want)
}

// equalCommittees compares every field. Comparing IDs isn't enough, because a committee decoded from a snapshot can
// claim any ID.
func equalCommittees(a, b module.Committee) bool {
	return a.ID == b.ID && a.Number == b.Number && a.Federation == b.Federation && slices.Equal(a.Members, b.Members)
}

// extendChainHash adds a committee to the hash of its predecessors, which is zero for the founders. Certificates are
// excluded, because they can differ between honest nodes.
func extendChainHash(previous module.Hash, next module.Committee, firstSlot uint64) module.Hash {
	preimage := binary.BigEndian.AppendUint64(slices.Concat(previous[:], next.ID[:]), firstSlot)
	return module.Sum(tagCommitteeChain, preimage)
}

// successor returns the committee that would follow the newest one if s were appended.
func (cc *committeeChain) successor(s succession) module.Committee {
	return module.NewCommittee(cc.newest().Federation, cc.newest().Number+1, s.members)
}

// continues reports whether s was certified by the newest committee.
func (cc *committeeChain) continues(s succession) bool {
	if cc.at(s.slot).ID != cc.newest().ID {
		return false // A past committee's keys must not be able to appoint the newest committee's successor.
	}
	entry := cc.certified(s.slot, s.proof)
	return entry != nil && entry.NextCommittee == cc.successor(s).ID
}

// add appends and persists a succession, which must continue the chain.
func (cc *committeeChain) add(s succession, out *Effects) {
	saveLater(out, numberedKey(recordSuccession, uint64(len(cc.successions))), codec.Write(s.layout))
	cc.append(s)
}

// append extends the chain in memory only.
func (cc *committeeChain) append(s succession) {
	cc.committees = append(cc.committees, cc.successor(s))
	cc.successions = append(cc.successions, s)
}

// load loads the next succession record and reports whether it's well formed.
func (cc *committeeChain) load(number uint64, value []byte) bool {
	var s succession
	if !codec.Read(value, s.layout) || number != uint64(len(cc.successions)) {
		return false
	}
	cc.append(s)
	entry := decodeProof(s.proof)
	return entry != nil && entry.NextCommittee == cc.newest().ID
}

// releaseLength returns the number of entries up to and including the first one after a member's departure
// (spec membership-7). It returns wholeLog if the node is still a member or never was one.
func (cc *committeeChain) releaseLength(id module.MemberID) uint64 {
	if cc.newest().Has(id) {
		return wholeLog
	}
	for number, closing := range slices.Backward(cc.successions) {
		if cc.committees[number].Has(id) {
			return closing.slot + 2 // Slots start at 0, and we include one entry after the closing entry.
		}
	}
	return wholeLog
}
