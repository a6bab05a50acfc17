package federation

import (
	"bytes"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/epoch"
	"github.com/frostfed/frostfed/internal/legacy/federation/treasury"
)

// The height of a block says which address of the pool it pays. So pool nodes can check each other's coinbases. When the
// members change, the next address is known for at least poolPeriod blocks before the first one that pays it.

// poolPeriod divides the heights at which another address begins.
const poolPeriod bitcoin.Height = 144

// ErrPoolBlock says that this member does not know which address a block pays.
var ErrPoolBlock = hint.New("this member does not know which address of the pool that block pays",
	"ask again for each template, and pay the miners by the pool's old rule until then")

// PoolAddress is PoolAddressAt for the next block of the chain.
func (c *Core) PoolAddress() (address bitcoin.Derived, until bitcoin.Height, err error) {
	if c.bonded != nil && (!c.chainReady || c.rereading()) {
		return address, 0, ErrPoolBlock // it reads old blocks, and the next of these is not the next of the chain
	}
	return c.PoolAddressAt(c.height() + 1)
}

// PoolAddressAt returns the address that the coinbase at a height pays, and the last block that surely pays it, as far as
// that is known now; 0: there is no end. Members without a part of the key know it too, and so do members that left. An
// address of an earlier epoch has no tweaks. Errors are ErrNoPoolKey and ErrPoolBlock.
func (c *Core) PoolAddressAt(height bitcoin.Height) (address bitcoin.Derived, until bitcoin.Height, err error) {
	current, ok := c.poolOutput()
	if !ok {
		return address, 0, ErrNoPoolKey
	}
	if c.bonded == nil {
		return current, 0, nil
	}
	if c.bonded.since == 0 { // an applicant, or this member has yet to find the epoch in the chain
		return address, 0, ErrPoolBlock
	}
	first := c.firstPaid()
	if height < first {
		return c.formerPoolAddress(height, first-1)
	}
	final := c.final(c.bonded.since)
	until = c.lastPaid()
	if height > until || !final && c.height()+1 < first { // a reorganisation could still change who it is
		return address, 0, ErrPoolBlock
	}
	return current, until, nil
}

// poolOutput returns the pool's address in the current epoch, which blocks may not pay yet. It follows from the epoch's
// descriptor, so a member that has no part of the key knows it too.
func (c *Core) poolOutput() (address bitcoin.Derived, ok bool) {
	var err error
	if c.acting.state != nil {
		address, err = c.acting.root().Derive(treasury.PoolPath)
	} else if k := c.poolKey(); k != nil {
		address, err = k.known.Derive(treasury.PoolPath)
	} else {
		return address, false
	}
	return address, err == nil
}

// outdated reports whether a block paid another address of the pool than blocks of its height pay.
func (c *Core) outdated(height bitcoin.Height, script []byte) bool {
	if c.bonded == nil {
		return false
	}
	d, _, err := c.PoolAddressAt(height)
	return err == nil && !bytes.Equal(d.Script, script)
}

// firstPaid returns the first block that pays the address of the current epoch.
func (c *Core) firstPaid() bitcoin.Height {
	if c.bonded == nil {
		return 0
	}
	return c.paidFrom(c.acting.number, c.bonded.since)
}

// paidFrom returns the first block that pays the address of an epoch that began at a height.
func (c *Core) paidFrom(number uint32, began bitcoin.Height) bitcoin.Height {
	if number == 0 {
		return 0
	}
	return c.poolSwitch(began)
}

// lastPaid returns the last block that surely pays the address of the current epoch: the next one may begin soon.
func (c *Core) lastPaid() bitcoin.Height {
	next := max(c.height(), c.bonded.since+bitcoin.Height(c.terms().MinEpoch)) + 1
	if thread, ok := c.tip().Output(c.acting.state.ThreadOutPoint()); ok && thread.Spent() {
		next = thread.SpentAt
	}
	return c.poolSwitch(next) - 1
}

// poolSwitch returns the first block that pays the address of an epoch that began at a height: the first one divisible by
// poolPeriod that is at least as much above the one with which the epoch became final. Terms with short epochs, as on test
// networks, do not leave that much time: then it is the first block for which the old address would not be good, see GoodUntil.
func (c *Core) poolSwitch(began bitcoin.Height) bitcoin.Height {
	t := c.terms()
	known := began + bitcoin.Height(t.Final) - 1
	first := (known + 2*poolPeriod - 1) / poolPeriod * poolPeriod
	return max(began+bitcoin.Height(t.Depth), min(first, began+c.surelyLate()))
}

// formerPool is the pool's address in the epoch before the current one. Blocks pay it until that one's begins, and a member
// that joined has no other way to know it.
type formerPool struct {
	epoch uint32         // it is void unless the current epoch is the next one
	from  bitcoin.Height // first block that paid it
	key   [32]byte       // output key; zero: not known
}

func (p *formerPool) form(f *codec.Codec) {
	f.Const(recordVersion)
	codec.Int(f, 4, &p.epoch)
	codec.Int(f, 4, &p.from)
	f.Fixed(p.key[:])
}

// keepPoolAddress remembers the pool's address of an epoch that began at a height, when the next one begins.
func (b *bonded) keepPoolAddress(out *Effects, last *epoch.Epoch, began bitcoin.Height) {
	d, err := last.Root().Derive(treasury.PoolPath)
	if err != nil || b.former.key == d.OutputKey {
		return
	}
	b.former = formerPool{last.Number, b.paidFrom(last.Number, began), d.OutputKey}
	b.save(out, "x", b.former.form)
}

// formerPoolKey returns the output key of the pool's address in the epoch before the current one, and the first block that
// paid it. It is false if this member does not know.
func (c *Core) formerPoolKey() (key [32]byte, from bitcoin.Height, ok bool) {
	if c.bonded == nil {
		return key, 0, false
	}
	f := &c.bonded.former
	return f.key, f.from, f.key != [32]byte{} && f.epoch+1 == c.acting.number
}

// formerPoolAddress is PoolAddressAt for blocks before those that pay the current epoch. The last of them is given.
// Addresses before the last one are known from certificates.
func (c *Core) formerPoolAddress(height, end bitcoin.Height) (address bitcoin.Derived, until bitcoin.Height, err error) {
	key, from, ok := c.formerPoolKey()
	if ok && height < from {
		end, ok = from-1, false
	}
	if !ok {
		for _, cert := range c.PoolCertificates() { // the oldest first
			if cert.From > height {
				end = min(end, cert.From-1)
			} else if cert.Until >= height {
				key, ok = cert.Key, true
			}
		}
	}
	if !ok {
		return address, 0, ErrPoolBlock
	}
	address.OutputKey, address.Script = key, append([]byte{0x51, 0x20}, key[:]...)
	address.Address, err = bitcoin.EncodeAddress(c.network, address.Script)
	return address, end, err
}
