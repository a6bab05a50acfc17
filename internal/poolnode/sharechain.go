package poolnode

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"time"
	"unique"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/internal/hint"

	"github.com/btcsuite/btcd/chainhash/v2"
	"github.com/btcsuite/btcd/wire/v2"
)

// errChanged says that answers of the node do not fit together.
var errChanged = fmt.Errorf("%w: the share chain changed while it was read", ErrNotYet)

// at returns share i of the chain, 0 being the newest, or nil if the chain is shorter.
func (p *p2pool) at(ctx context.Context, i int) (*share, error) {
	for i >= len(p.shares) {
		if len(p.shares) > p.top {
			return nil, nil
		}
		if err := p.extend(ctx); err != nil {
			return nil, err
		}
	}
	return &p.shares[i], nil
}

// extend reads a page of older shares. Each page repeats one share of the page before: if it is still
// the same, both pages are of one chain, because a share commits to all that came before it. So it also
// reuses what an earlier call read, from the first share that has not changed.
func (p *p2pool) extend(ctx context.Context) error {
	n := len(p.shares)
	height := math.MaxInt32 // the newest
	if n > 0 {
		height = p.top - n + 1
	}
	to, headers, err := p.headers(ctx, height, p.page)
	if err != nil {
		return err
	}
	if n == 0 {
		p.top = to
	} else {
		last := headers[len(headers)-1]
		if to != height || last.Bitcoin.hash() != p.shares[n-1].block {
			return errChanged
		}
		headers = headers[:len(headers)-1]
	}
	for k := len(headers) - 1; k >= 0; k-- {
		h, block, n := &headers[k], headers[k].Bitcoin.hash(), len(p.shares)
		if i := p.oldTop - (p.top - n); i >= 0 && i < len(p.old) && p.old[i].block == block {
			p.shares = append(p.shares, p.old[i:min(len(p.old), i+2*windowShares-n)]...)
			p.old = nil
			return nil
		}
		p.shares = append(p.shares, p.share(block, h.Bitcoin.Below, h.Miner, h.Bits, h.Uncles))
	}
	return nil
}

func (p *p2pool) share(block, below chainhash.Hash, miner string, compact uint32, uncles []chainhash.Hash) share {
	s := share{block: block, below: unique.Make(below), miner: unique.Make(miner), weight: p.difficulty(compact)}
	for _, hash := range uncles {
		s.late = append(s.late, late{hash: hash})
	}
	return s
}

// A header is one of /share_headers.
type header struct {
	Parent  chainhash.Hash   `json:"prev_share_blockhash"`
	Uncles  []chainhash.Hash `json:"uncles"`
	Miner   string           `json:"miner_bitcoin_address"`
	Bits    uint32           `json:"bits"`
	Bitcoin bitcoinHeader    `json:"bitcoin_header"`

	Value           uint64 `json:"coinbase_value"`
	DonationAddress string `json:"donation_address"`
	Donation        uint64 `json:"donation"` // hundredths of a per cent
	FeeAddress      string `json:"fee_address"`
	Fee             uint64 `json:"fee"` // likewise, of what the donation leaves
}

type bitcoinHeader struct {
	Version int32          `json:"version"`
	Below   chainhash.Hash `json:"prev_blockhash"`
	Merkle  chainhash.Hash `json:"merkle_root"`
	Time    uint32         `json:"time"`
	Bits    uint32         `json:"bits"`
	Nonce   uint32         `json:"nonce"`
}

func (h bitcoinHeader) hash() chainhash.Hash {
	full := wire.BlockHeader{Version: h.Version, PrevBlock: h.Below, MerkleRoot: h.Merkle, Timestamp: time.Unix(int64(h.Time), 0), Bits: h.Bits, Nonce: h.Nonce}
	return full.BlockHash()
}

func (h *header) fees() (fees []Fee, err error) {
	const whole = 10_000
	left := h.Value
	if left > uint64(bitcoin.MaxMoney)/2 || h.Donation > whole || h.Fee > whole { // no block had as much, and products fit
		return nil, errors.New("the pool node gives a share with impossible fees")
	}
	for _, cut := range []struct {
		address string
		part    uint64
	}{{h.DonationAddress, h.Donation}, {h.FeeAddress, h.Fee}} {
		if sat := left * cut.part / whole; cut.address != "" && cut.part > 0 {
			fees = append(fees, Fee{cut.address, bitcoin.Sat(sat)})
			left -= sat
		}
	}
	return fees, nil
}

// headers returns num share headers of the chain, ascending, up to the height that it also returns:
// the one asked for, or that of the newest share.
func (p *p2pool) headers(ctx context.Context, height, num int) (int, []header, error) {
	var page struct {
		To      int      `json:"to_height"`
		Headers []header `json:"headers"`
	}
	err := p.ask(ctx, &page, "/share_headers", "to", strconv.Itoa(height), "num", strconv.Itoa(num))
	if err != nil {
		return 0, nil, err
	}
	if page.To < 0 || page.To > height || len(page.Headers) != min(num, page.To+1) {
		return 0, nil, errors.New("the pool node's answer to /share_headers is incomplete")
	}
	return page.To, page.Headers, nil
}

// looked is an answer of /share, which also knows shares off the chain.
type looked struct {
	Height  int
	Status  string
	Parent  chainhash.Hash
	Uncles  []chainhash.Hash
	Miner   string `json:"miner_address"`
	Bits    hexBits
	Bitcoin struct {
		Hash  chainhash.Hash `json:"block_hash"`
		Below chainhash.Hash `json:"prev_blockhash"`
		Bits  hexBits
	} `json:"bitcoin_header"`
}

// hexBits is a compact target, which /share writes as "0x1b384bd7".
type hexBits uint32

func (b *hexBits) UnmarshalText(text []byte) error {
	v, err := strconv.ParseUint(string(text), 0, 32)
	*b = hexBits(v)
	return err
}

func (p *p2pool) lookUp(ctx context.Context, hash chainhash.Hash) (looked, error) {
	var answer []looked
	err := p.ask(ctx, &answer, "/share", "hash", hash.String())
	if err == nil && len(answer) != 1 {
		err = errors.New("the pool node's answer to /share is not one share")
	}
	if err != nil {
		return looked{}, err
	}
	return answer[0], nil
}

// ask decodes a small answer. The query is a list of names and values.
func (p *p2pool) ask(ctx context.Context, into any, path string, query ...string) error {
	values := url.Values{}
	for i := 0; i < len(query); i += 2 {
		values.Set(query[i], query[i+1])
	}
	body, err := p.get(ctx, maxPage, path, values)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, into); err != nil {
		return hint.Add(fmt.Errorf("the pool node's answer to %s has an unexpected form: %w", path, err), "check that url in [pool] is that of a p2poolv2 node of version 0.13 or later")
	}
	return nil
}
