package federation

import (
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
	"github.com/frostfed/frostfed/protocols"
)

// The log gives out the addresses of a key, one index after the other, so that a wallet that
// scans the descriptor finds all of them. A member takes a few ahead, which it can hand out
// while it is alone.

// reserve is the number of addresses that a member takes at once.
const reserve = 5

// Errors of commands about addresses.
var (
	// ErrAddressSoon is returned while the members reserve new addresses for this one. AddressesReserved follows within
	// moments if enough members are online.
	ErrAddressSoon  = hint.New("the other members have not given this one new addresses yet", "'frostfed peers' shows who is away")
	ErrAddressLimit = hint.Add(fmt.Errorf("this member took %d addresses within 144 blocks", treasury.MaxAddresses), "ask another member, or wait")
	ErrWatchLimit   = hint.Add(fmt.Errorf("members look at most %d addresses beyond those that they handed out", treasury.MaxWatched), "name a lower count")
	ErrLabelText    = errors.New("the label of an address has at most 64 printable characters")
)

// addresses is this member's share of the addresses of a key.
type addresses struct {
	total  uint32            // ever taken from the log
	wanted uint32            // that the log is asked for
	free   []uint32          // not handed out yet, in order
	issued map[uint32]string // handed out, with a label for people
}

// IssuedAddress is an address that this member handed out.
type IssuedAddress struct {
	bitcoin.Derived
	Label string
}

// NewAddress hands out the next receive address of a key. It returns ErrAddressSoon while this
// member has none left, ErrAddressLimit if the log gives it no more today, and ErrKeyYoung in the first blocks of an epoch.
func (c *Core) NewAddress(_ protocols.Time, name, label string) (_ bitcoin.Derived, out Effects, _ error) {
	k, err := c.keys.find(name)
	if err != nil {
		return bitcoin.Derived{}, out, err
	}
	if c.ending(k.era) {
		return bitcoin.Derived{}, out, ErrKeyDying
	}
	if c.young() {
		return bitcoin.Derived{}, out, ErrKeyYoung
	}
	if len(label) > 64 || strings.ContainsFunc(label, func(r rune) bool { return !readable(r) }) {
		return bitcoin.Derived{}, out, ErrLabelText
	}
	a := &k.addresses
	if len(a.free) == 0 {
		if a.wanted <= a.total {
			a.wanted = a.total + reserve
			c.changedWishes()
		}
		if l := k.era.log; l != nil && l.state.Addresses(k.id).Given[l.era.index].Total < a.wanted && len(l.state.Missing(l.era.index, c.height(), []treasury.Op{treasury.Reserve{Key: k.id, Total: a.wanted}})) == 0 {
			return bitcoin.Derived{}, out, ErrAddressLimit
		}
		return bitcoin.Derived{}, out, ErrAddressSoon
	}
	index := a.free[0]
	d, err := k.root.Derive(bitcoin.Path{Branch: bitcoin.Receive, Index: index})
	if err != nil {
		return bitcoin.Derived{}, out, err
	}
	a.free = a.free[1:]
	a.issued[index] = label
	c.persist(&out, issuedKey(k.id, index), []byte(label))
	c.saveKey(&out, k)
	return d, out, nil
}

func issuedKey(id KeyID, index uint32) string { return fmt.Sprintf("A/%s/%010d", id, index) }

func (c *Core) loadIssued(name string, label []byte) error {
	id, number, _ := strings.Cut(name, "/")
	raw, noHex := hex.DecodeString(id)
	index, err := strconv.ParseUint(number, 10, 32)
	if noHex != nil || err != nil || len(raw) != 32 || c.keys.keys[KeyID(raw)] == nil {
		return errRecord
	}
	c.keys.keys[KeyID(raw)].addresses.issued[uint32(index)] = string(label)
	return nil
}

// Addresses lists the addresses of a key that this member handed out, in order.
func (c *Core) Addresses(name string) ([]IssuedAddress, error) {
	k, err := c.keys.find(name)
	if err != nil {
		return nil, err
	}
	var out []IssuedAddress
	for _, index := range slices.Sorted(maps.Keys(k.addresses.issued)) {
		if d, err := k.root.Derive(bitcoin.Path{Branch: bitcoin.Receive, Index: index}); err == nil {
			out = append(out, IssuedAddress{d, k.addresses.issued[index]})
		}
	}
	return out, nil
}

// WatchAddresses has all members look for coins at the receive addresses of a key below an
// index, since the key was made: a wallet with the descriptor may have derived them by itself.
func (c *Core) WatchAddresses(name string, below uint32) (out Effects, _ error) {
	k, err := c.keys.find(name)
	if err != nil {
		return out, err
	}
	if l := k.era.log; l != nil && below > l.state.Addresses(k.id).Receive+treasury.MaxWatched {
		return out, ErrWatchLimit
	}
	k.watchBelow = max(k.watchBelow, below)
	c.saveKey(&out, k)
	c.changedWishes()
	return out, nil
}

func (l *log) wantedAddresses() []treasury.Op {
	var out []treasury.Op
	for _, k := range l.core.keys.sorted() {
		if k.era != l.era || !k.ready() {
			continue
		}
		if a := &k.addresses; a.wanted > a.total {
			out = append(out, treasury.Reserve{Key: k.id, Total: a.wanted})
		}
		if k.watchBelow > 0 {
			out = append(out, treasury.Watch{Key: k.id, Below: k.watchBelow})
		}
	}
	return out
}

// watchGiven watches the addresses of a key that the log gave out.
func (l *log) watchGiven(k *key) {
	given := l.state.Addresses(k.id)
	k.given = [2]uint32{bitcoin.Receive: max(given.Receive, given.Watched), bitcoin.Change: given.Change}
	l.core.watchAhead(k)
}

// takeAddresses takes what a new State gives this member, and watches what it gives to anybody. Its
// entries after the State before were made at the height since or later.
func (l *log) takeAddresses(out *Effects, before, after *treasury.State, since bitcoin.Height) {
	// A database that is lost or older has forgotten which addresses of earlier entries this
	// member handed out. It hands out none of them.
	fresh := after.Position() == before.Position()+1 && after.Position() >= l.machine.View().Since
	for _, k := range l.core.keys.sorted() {
		if k.era != l.era {
			continue
		}
		given := after.Addresses(k.id)
		mine, a := given.Given[l.era.index], &k.addresses
		if mine.Total > a.total {
			a.total, a.wanted = mine.Total, max(a.wanted, mine.Total)
			count := 0
			for i := mine.First; fresh && i < mine.Last; i++ {
				a.free = append(a.free, i)
				count++
			}
			l.core.saveKey(out, k)
			out.Out = append(out.Out, AddressesReserved{Key: k.id, Count: count})
		}
		watched := k.watched
		l.watchGiven(k)
		if given.Watched > watched[bitcoin.Receive] {
			l.core.rescan(out, k) // blocks that were read may pay these addresses
		} else if k.watched != watched {
			// This member reads the log later than the chain, so blocks that were read may pay them.
			l.core.rewind(out, since)
		}
	}
}
