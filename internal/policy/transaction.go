package policy

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/frostfed/frostfed/bitcoin"

	"github.com/btcsuite/btcd/wire/v2"
)

const (
	// MaxCoins is the number of key-path inputs that fit into a standard transaction:
	// (400,000 - 42 of overhead) / 230.
	MaxCoins = 1738
	// maxChangeGap is how far ahead of the lowest unused change address the change may go.
	// Wallets stop scanning after 20 unused addresses (BIP 44), so change beyond would be
	// ours, but nobody would find it.
	maxChangeGap = 20

	// Nodes relay transactions of version 3 only if they are small (BIP 431).
	smallVersion                = 3
	smallWeight  bitcoin.Weight = 40_000
)

// Payout judges a payout list that this member's operator added. ours reports whether an address
// belongs to the federation. Coins, fee and change are not its subject: the members' log gives
// them the same for all.
func Payout(cfg Config, network bitcoin.Network, list *bitcoin.PayoutList, ours func(script []byte) bool) Verdict {
	if list.Network != network {
		return refuse(WrongNetwork, "the list is for %v, this member is on %v", list.Network, network)
	}
	if list.Rest != nil {
		return refuse(PayeeLimit, `the amount "rest" is not known yet, so it exceeds every limit: write the amount`)
	}
	for i, payee := range list.Payees {
		// Such an output would count as a payment and yet leave nobody paid.
		if ours(payee.Script) {
			address, _ := bitcoin.EncodeAddress(network, payee.Script) // of a valid list
			return refuse(PayeeOurs, "payee %d, %v to %s, is the federation itself", i+1, payee.Amount, address)
		}
		if cfg.PayeeLimit > 0 && payee.Amount > cfg.PayeeLimit {
			address, _ := bitcoin.EncodeAddress(network, payee.Script)
			return refuse(PayeeLimit, "payee %d, %v to %s, is above this member's limit of %v", i+1, payee.Amount, address, cfg.PayeeLimit)
		}
	}
	return allow()
}

// Transaction decides about a transaction that somebody else composed, such as
// one from a descriptor wallet that watches the key. Its coins must be the key's and deep
// enough; every output must be ours or on cfg.AllowList. If the verdict
// allows it, the second value is what to sign, otherwise nil.
func Transaction(cfg Config, v View, key bitcoin.Key, p *bitcoin.PSBT) (Verdict, *bitcoin.Spend) {
	tip, verdict := checkTip(v)
	if !verdict.Allow {
		return verdict, nil
	}
	// Checked before the coins, each of which costs a derivation.
	if n := len(p.Tx().TxIn); n > MaxCoins {
		return refuse(TooHeavy, "%d inputs, at most %d", n, MaxCoins), nil
	}
	coins := make(map[wire.OutPoint]bitcoin.Coin)
	for i, in := range p.Tx().TxIn {
		coin, verdict := ownCoin(cfg, v, key, tip, in.PreviousOutPoint)
		if spent := p.Spent(i); verdict.Rule == CoinUnknown && spent != nil {
			if _, ours := v.Own(spent.PkScript); !ours {
				return refuse(CoinNotOurs, "input %d is not ours: it spends an output of %s", i, describe(key.Network(), spent)), nil
			}
		}
		if !verdict.Allow {
			return verdict, nil
		}
		coins[in.PreviousOutPoint] = coin.Coin
	}
	lookup := func(op wire.OutPoint) (bitcoin.Coin, bool) {
		coin, ok := coins[op]
		return coin, ok
	}
	spend, err := p.Spend(key, lookup, v.Own)
	if err != nil {
		return refuse(spendRule(err), "%v", err), nil
	}
	verdict = All(
		checkForm(cfg, tip, spend),
		checkRate(cfg, spend),
		checkOwnOutputs(v, spend),
		checkDust(spend),
		checkAllowList(cfg, spend),
	)
	if !verdict.Allow {
		return verdict, nil
	}
	return verdict, spend
}

func spendRule(err error) Rule {
	switch {
	case errors.Is(err, bitcoin.ErrSighashType):
		return BadSighashType
	case errors.Is(err, bitcoin.ErrNotOurs):
		return CoinNotOurs
	}
	return TxMalformed
}

// checkForm checks version, lock time, sequences and weight: the transaction must be one that can be
// mined now and that nodes relay.
func checkForm(cfg Config, tip Tip, s *bitcoin.Spend) Verdict {
	switch tx := s.Tx; {
	case tx.Version != bitcoin.TxVersion && tx.Version != smallVersion:
		return refuse(BadVersion, "version %d, must be %d or %d", tx.Version, bitcoin.TxVersion, smallVersion)
	case tx.Version == smallVersion && s.Weight() > smallWeight:
		return refuse(TooHeavy, "%d weight units, nodes relay at most %d in transactions of version %d; use version %d",
			s.Weight(), smallWeight, smallVersion, bitcoin.TxVersion)
	case bitcoin.Height(tx.LockTime) > tip.Height:
		return refuse(BadLockTime, "lock time %d is later than this member's best block %d", tx.LockTime, tip.Height)
	}
	for i, in := range s.Tx.TxIn {
		// Final, replaceable, or with a relative lock that is open (BIP 68): BIP 326 has wallets
		// name the age of the coin.
		age := int64(tip.Height) - int64(s.Inputs[i].Coin.Height) + 1
		if in.Sequence&wire.SequenceLockTimeDisabled == 0 && int64(in.Sequence) > min(age, wire.SequenceLockTimeMask) {
			return refuse(BadSequence, "input %d has sequence %#x, a relative lock that is not open yet; use %#x", i, in.Sequence, bitcoin.Sequence)
		}
	}
	if w := s.Weight(); int64(w) > cfg.MaxWeight {
		return refuse(TooHeavy, "%d weight units, this member's limit is %d", w, cfg.MaxWeight)
	}
	return allow()
}

// describe names an output for people, hex where it has no address, cut short because a
// proposer chose it.
func describe(network bitcoin.Network, o *wire.TxOut) string {
	addr, err := bitcoin.EncodeAddress(network, o.PkScript)
	if err != nil {
		addr = fmt.Sprintf("script %x", o.PkScript[:min(len(o.PkScript), 40)])
	}
	return fmt.Sprintf("%v to %s", bitcoin.Sat(o.Value), addr)
}

// checkRate judges the fee that is really paid: what inputs exceed outputs by.
func checkRate(cfg Config, s *bitcoin.Spend) Verdict {
	low, high := cfg.LeastRate().Fee(s.Weight()), bitcoin.PerVByte(cfg.FeeMax).Fee(s.Weight())
	if s.Fee() < low {
		return refuse(FeeTooLow, "the fee of %v is below this member's minimum of %v", s.Fee(), low)
	}
	if s.Fee() > high {
		return refuse(FeeTooHigh, "the fee of %v is above this member's maximum of %v", s.Fee(), high)
	}
	return allow()
}

// checkOwnOutputs lets value return to ordinary addresses only, where a scan
// finds it.
func checkOwnOutputs(v View, s *bitcoin.Spend) Verdict {
	next := v.NextChange()
	for i, own := range s.Own {
		switch {
		case own == nil || own.Path.Branch == bitcoin.Receive:
		case own.Path.Branch != bitcoin.Change:
			return refuse(ChangeNotOurs, "output %d goes to %v, which is reserved", i, own.Path)
		case uint64(own.Path.Index) >= uint64(next)+maxChangeGap:
			return refuse(ChangeTooFar, "change index %d, the lowest unused one is %d and a scan stops after %d", own.Path.Index, next, maxChangeGap)
		}
	}
	return allow()
}

func checkDust(s *bitcoin.Spend) Verdict {
	for i, out := range s.Tx.TxOut {
		dust, err := bitcoin.DustLimit(out.PkScript)
		if err != nil {
			return refuse(NotAllowListed, "output %d, %s: %v", i, describe(s.Key().Network(), out), err)
		}
		if bitcoin.Sat(out.Value) < dust {
			return refuse(Dust, "output %d has %v, nodes relay no less than %v", i, bitcoin.Sat(out.Value), dust)
		}
	}
	return allow()
}

func checkAllowList(cfg Config, s *bitcoin.Spend) Verdict {
	var allowed [][]byte
	for _, a := range cfg.AllowList {
		// An address that Validate would refuse allows nothing.
		if script, err := bitcoin.ParseAddress(s.Key().Network(), a); err == nil {
			allowed = append(allowed, script)
		}
	}
	for i, out := range s.Tx.TxOut {
		if s.Own[i] == nil && !slices.ContainsFunc(allowed, func(script []byte) bool { return bytes.Equal(script, out.PkScript) }) {
			return refuse(NotAllowListed, "output %d, %s, is neither on the allow-list nor ours", i, describe(s.Key().Network(), out))
		}
	}
	return allow()
}
