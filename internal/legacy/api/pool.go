package api

import (
	"context"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"connectrpc.com/connect"
	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"

	v1 "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/internal/legacy/federation"
	"github.com/frostfed/frostfed/internal/legacy/pool"
	"github.com/frostfed/frostfed/protocols"
)

var errOutPoint = hint.New("a coin is named TXID:INDEX", "'frostfed pool' shows them")

func parseOutPoint(text string) (wire.OutPoint, error) {
	id, index, _ := strings.Cut(text, ":")
	hash, err := chainhash.NewHashFromStr(id)
	n, indexErr := strconv.ParseUint(index, 10, 32)
	if err != nil || indexErr != nil || len(id) != 2*chainhash.HashSize {
		return wire.OutPoint{}, errOutPoint
	}
	return wire.OutPoint{Hash: *hash, Index: uint32(n)}, nil
}

func (s *service) GetPool(ctx context.Context, _ *connect.Request[v1.GetPoolRequest]) (*connect.Response[v1.GetPoolResponse], error) {
	var plan federation.PaydayPlan
	var st federation.Status
	v, err := look(ctx, s.Daemon, func(core *federation.Core) (federation.PoolView, error) {
		v, err := core.Pool()
		if err == nil {
			plan, st = core.PlanPayday(v), core.Status()
		}
		return v, err
	})
	if err != nil {
		return nil, asError(err)
	}
	var script []byte
	if v.Address != "" {
		script, err = bitcoin.ParseAddress(s.Network, v.Address)
	}
	reply := &v1.GetPoolResponse{Address: v.Address, Script: hex.EncodeToString(script), GoodUntil: uint32(v.GoodUntil), Balance: int64(v.Balance), Accounts: int32(v.Accounts),
		Payday: uint32(v.Payday), Coins: protocols.Map(v.Coins, s.poolCoin), Height: uint32(v.Height), FederationName: s.Charter.Name, Network: s.Network.String(), N: int32(st.N), T: int32(st.T),
		Cut: uint32(s.Charter.Cut.Part), CutAddress: s.Charter.CutAddress(), Certificates: protocols.Map(v.Certificates, certificate), Signed: signedBalances(v.Signed),
		NextAddress: v.Next, Paid: protocols.Map(v.Paid, s.poolCoin), Orphaned: protocols.Map(v.Orphaned, s.poolCoin)}
	if plan.Height != 0 {
		reply.NextPayday = &v1.PaydayPlan{Height: uint32(plan.Height), FeeRate: perVByte(plan.Rate), Miners: int32(plan.Miners),
			Amount: int64(plan.Amount), Fee: int64(plan.Fee)}
	}
	return answered(reply, err)
}

func certificate(c pool.Certificate) *v1.AddressCertificate {
	return &v1.AddressCertificate{Signer: hex.EncodeToString(c.Signer[:]), Key: hex.EncodeToString(c.Key[:]),
		From: uint32(c.From), Until: uint32(c.Until), Signature: hex.EncodeToString(c.Sig[:])}
}

func signedBalances(s *pool.Statement) *v1.SignedBalances {
	if s == nil {
		return nil
	}
	return &v1.SignedBalances{Text: s.Text, Signer: hex.EncodeToString(s.Signer[:]), Signature: hex.EncodeToString(s.Sig[:])}
}

func (s *service) poolCoin(c federation.PoolCoin) *v1.PoolCoin {
	out := &v1.PoolCoin{Outpoint: c.OutPoint.String(), Amount: int64(c.Amount), Height: uint32(c.Height), Reward: c.Coinbase, State: string(c.State),
		Accounts: int32(c.Accounts), Will: c.Will, Payday: txid(c.SpentBy), Ripe: uint32(c.Ripe()), Script: hex.EncodeToString(c.Script),
		PaidAt: uint32(c.SpentAt), Unpayable: int32(c.Unpayable.Addresses), UnpayablePart: int64(c.Unpayable.Amount),
		Outdated: c.Outdated, WillOutput: int32(c.Pays.Index), WillOutputs: int32(c.Pays.Of)}
	if c.State == federation.PoolOpen {
		out.Tables = protocols.Map(c.Tables, s.poolTable)
	}
	return out
}

func (s *service) poolTable(t federation.PoolTable) *v1.PoolTable {
	return &v1.PoolTable{Member: s.member(t.Member), Owners: hex.EncodeToString(t.Owners[:]), Differs: int64(t.Differs), Behind: t.Behind}
}

func (s *service) GetMiner(ctx context.Context, req *connect.Request[v1.GetMinerRequest]) (*connect.Response[v1.GetMinerResponse], error) {
	script, err := bitcoin.ParseAddress(s.Network, req.Msg.Address)
	if err != nil {
		return nil, asError(hint.Add(err, "give the whole address, as the miner gives it to the pool"))
	}
	m, err := look(ctx, s.Daemon, func(core *federation.Core) (federation.PoolMiner, error) { return core.PoolMiner(script) })
	if err != nil {
		return nil, asError(err)
	}
	reply := &v1.GetMinerResponse{Address: req.Msg.Address, Owed: int64(m.Owed), Paid: int64(m.Paid), Times: int32(m.Times), LastHeight: uint32(m.Last), LastAmount: int64(m.LastSum), LastTxid: txid(m.LastTx),
		Sum: int64(m.Root.Sum), Root: hex.EncodeToString(m.Root.Hash[:]), Coins: protocols.Map(m.Coins, s.poolCoin),
		Signed: signedBalances(m.Signed), Certificates: protocols.Map(m.Certificates, certificate), LastTime: s.blockTimes(ctx)(uint32(m.Last))}
	reply.Proof = protocols.Map(m.Proof, func(step pool.Step) *v1.ProofStep {
		return &v1.ProofStep{Right: step.Right, Sum: int64(step.Sum), Hash: hex.EncodeToString(step.Hash[:])}
	})
	return connect.NewResponse(reply), nil
}

// errCertificate says that a member showed something else than certificates.
var errCertificate = hint.New("malformed certificate of the pool's address", "ask another member")

// Errors of CheckSigned.
var (
	errSigned    = hint.New("the members did not sign these balances", "ask another member, and tell them which one answered")
	errOtherPool = hint.New("another pool signed these balances", "check that the address is one that this pool had")
)

// CheckSigned holds that the members signed a sum and a root of balances. It returns the output key of the pool's address
// that signed. If trusted is not zero, certificates must lead to that key from this one.
func CheckSigned(m *v1.GetMinerResponse, root pool.Node, trusted [32]byte) (signer [32]byte, _ error) {
	s := pool.Statement{Text: m.GetSigned().GetText()}
	if !ReadHex(s.Signer[:], m.GetSigned().GetSigner()) || !ReadHex(s.Sig[:], m.GetSigned().GetSignature()) || !s.Valid() || !s.States(root) {
		return signer, errSigned
	}
	if trusted != ([32]byte{}) && trusted != s.Signer {
		if newest, _, err := FollowPool(trusted, m.Certificates, pool.NoEnd); err != nil || newest != s.Signer {
			return signer, errOtherPool
		}
	}
	return s.Signer, nil
}

// ReadHex reports whether text has exactly as many bytes as there is room for.
func ReadHex(into []byte, text string) bool {
	raw, err := hex.DecodeString(text)
	return err == nil && copy(into, raw) == len(raw) && len(raw) == len(into)
}

// FollowPool is pool.Follow with certificates as members show them.
func FollowPool(from [32]byte, certificates []*v1.AddressCertificate, height bitcoin.Height) (key [32]byte, until bitcoin.Height, _ error) {
	var all []pool.Certificate
	for _, c := range certificates {
		cert := pool.Certificate{From: bitcoin.Height(c.GetFrom()), Until: bitcoin.Height(c.GetUntil())}
		for _, f := range []struct {
			into []byte
			text string
		}{{cert.Signer[:], c.GetSigner()}, {cert.Key[:], c.GetKey()}, {cert.Sig[:], c.GetSignature()}} {
			if !ReadHex(f.into, f.text) {
				return key, 0, errCertificate
			}
		}
		all = append(all, cert)
	}
	return pool.Follow(from, all, height)
}

var errNoWill = hint.New("this coin has no last will yet", "it is signed as soon as members agree on its owners: 'frostfed pool'")

func (s *service) GetWill(ctx context.Context, req *connect.Request[v1.GetWillRequest]) (*connect.Response[v1.GetWillResponse], error) {
	coin, err := parseOutPoint(req.Msg.Outpoint)
	if err != nil {
		return nil, asError(err)
	}
	var rungs [][]*wire.MsgTx
	if err := s.Daemon.View(ctx, func(_ protocols.Time, core *federation.Core) { rungs = core.Will(coin) }); err != nil {
		return nil, asError(err)
	}
	if rungs == nil {
		return nil, asError(errNoWill)
	}
	reply := new(v1.GetWillResponse)
	for i, txs := range rungs {
		all := make([]string, len(txs))
		for j, tx := range txs {
			var raw strings.Builder
			if err := tx.Serialize(hex.NewEncoder(&raw)); err != nil {
				return nil, asError(fmt.Errorf("encode a last will: %w", err))
			}
			all[j] = raw.String()
		}
		reply.Rungs = append(reply.Rungs, &v1.WillRung{Transaction: all[0], Lock: uint32(pool.Ladder[i].Lock), Txid: txs[0].TxID(), More: all[1:]})
	}
	return connect.NewResponse(reply), nil
}
