package recovery

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/bond"
	"github.com/frostfed/frostfed/crypto/reshare"
)

const (
	formatName    = "frostfed recovery file"
	formatVersion = 1

	// about is part of the format. It's covered by the checksum, and Parse rejects any other text.
	about = "This file and the master seeds of a threshold of members are enough to spend all of the federation's " +
		"funds. The file itself contains no secrets. See docs/spec/recovery.md in the frostfed source code."
)

// The following types define the JSON layout. Fields marked as derived are computed from the others. They're included
// for humans and other software, and Parse verifies them.

type fileJSON struct {
	Format     string       `json:"format"`
	Version    int          `json:"version"`
	About      string       `json:"about"`
	Checksum   string       `json:"checksum"` // derived
	Federation hexBytes     `json:"federation"`
	Name       string       `json:"name"`
	Network    string       `json:"network"`
	Committee  uint32       `json:"committee"`
	Serial     uint64       `json:"serial"`
	Members    []memberJSON `json:"members"`
	Keys       []keyJSON    `json:"keys"`
	Bonds      *bondsJSON   `json:"bonds,omitempty"`
	Records    []recordJSON `json:"records"`
}

type memberJSON struct {
	Name    string   `json:"name"`
	HostKey hexBytes `json:"host_key"`
}

type keyJSON struct {
	Name       string       `json:"name"`
	Treasury   bool         `json:"treasury"`
	Retired    bool         `json:"retired"`
	Superseded bool         `json:"superseded,omitempty"`
	Suite      string       `json:"suite"`
	Public     hexBytes     `json:"public_key"`
	Record     int          `json:"record"`
	ChainCode  hexBytes     `json:"chain_code,omitempty"` // derived
	Branches   []branchJSON `json:"branches,omitempty"`
}

type branchJSON struct {
	Number     bitcoin.Branch `json:"branch"`
	Count      uint32         `json:"count"`
	Descriptor string         `json:"descriptor"` // derived
}

type recordJSON struct {
	Kind RecordKind `json:"kind"`
	Data hexBytes   `json:"data"`
}

type bondsJSON struct {
	Amount              bitcoin.Sat  `json:"amount_sat"`
	EntryFee            bitcoin.Sat  `json:"entry_fee_sat"`
	Delay               uint16       `json:"delay"`
	DepositDelay        uint16       `json:"deposit_delay"`
	DowntimePenalty     uint16       `json:"downtime_penalty"`
	FaultPenalty        uint16       `json:"fault_penalty"`
	EquivocationPenalty uint16       `json:"equivocation_penalty"`
	Holders             []holderJSON `json:"holders"`
	States              []stateJSON  `json:"states"`
}

type holderJSON struct {
	Name     string   `json:"name"`
	Identity hexBytes `json:"identity"`
	BondKey  hexBytes `json:"bond_key"`

	RefundAddress   string   `json:"refund_address,omitempty"`
	RefundSignature hexBytes `json:"refund_signature,omitempty"`
}

type stateJSON struct {
	BondDescriptor hexBytes     `json:"bond_descriptor"` // the binary encoding of a bond.Descriptor
	TxID           string       `json:"txid"`
	Reserve        bitcoin.Sat  `json:"reserve_sat"`
	Outputs        []outputJSON `json:"outputs"` // derived
}

type outputJSON struct {
	Kind       string      `json:"kind"`
	Index      uint32      `json:"vout"`
	Value      bitcoin.Sat `json:"value_sat"`
	Descriptor string      `json:"descriptor"`
	Script     hexBytes    `json:"script"`
	Leaf       hexBytes    `json:"leaf,omitempty"`
	Control    hexBytes    `json:"control_block,omitempty"`
}

// hexBytes is encoded as a hex string in JSON.
type hexBytes []byte

func (b hexBytes) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, b), nil }

func (b *hexBytes) UnmarshalText(text []byte) error {
	var err error
	*b, err = hex.AppendDecode(nil, text)
	return err
}

// Encode returns the file's JSON encoding. Equal files encode to identical bytes. It doesn't verify the records, and
// returns an error if a descriptor can't be derived.
func (f *File) Encode() ([]byte, error) {
	j, err := f.toJSON()
	if err != nil {
		return nil, err
	}
	text, err := json.MarshalIndent(j, "", "  ")
	if err != nil {
		return nil, err
	}
	return append(text, '\n'), nil
}

// Checksum returns the hex checksum that appears in the encoded file, or "" if [File.Encode] would fail. Operators can
// compare checksums to confirm that they have the same file.
func (f *File) Checksum() string {
	j, _ := f.toJSON() // the checksum is empty on error
	return j.Checksum
}

// checksum returns the SHA-256 hash of the compact JSON encoding, with the checksum field left empty.
func (j fileJSON) checksum() (string, error) {
	j.Checksum = ""
	text, err := json.Marshal(j)
	return fmt.Sprintf("%x", sha256.Sum256(text)), err
}

// toJSON returns the file with all derived fields, including the checksum.
func (f *File) toJSON() (fileJSON, error) {
	j := fileJSON{
		Format:     formatName,
		Version:    formatVersion,
		About:      about,
		Federation: f.Federation[:],
		Name:       f.Name,
		Network:    f.Network.String(),
		Committee:  f.Committee,
		Serial:     f.Serial,
	}

	for _, member := range f.Members {
		j.Members = append(j.Members, memberJSON{member.Name, member.HostKey[:]})
	}
	for _, key := range f.Keys {
		k, err := f.keyToJSON(key)
		if err != nil {
			return fileJSON{}, err
		}
		j.Keys = append(j.Keys, k)
	}
	for _, record := range f.Records {
		j.Records = append(j.Records, recordJSON{record.Kind, record.Data})
	}
	if f.Bonds != nil {
		bonds, err := f.bondsToJSON()
		if err != nil {
			return fileJSON{}, err
		}
		j.Bonds = bonds
	}

	checksum, err := j.checksum()
	j.Checksum = checksum
	return j, err
}

func (f *File) keyToJSON(key Key) (keyJSON, error) {
	j := keyJSON{
		Name:       key.Name,
		Treasury:   key.Treasury,
		Retired:    key.Retired,
		Superseded: key.Superseded,
		Suite:      suiteName(key.Suite),
		Public:     key.Public,
		Record:     key.Record,
	}
	if key.Suite != reshare.Bitcoin {
		return j, nil
	}

	chainCode := f.ChainCode(key)
	j.ChainCode = chainCode[:]
	if f.Network == 0 { // without a network there are no addresses
		return j, nil
	}

	root, err := f.Root(key)
	if err != nil {
		return keyJSON{}, err
	}
	for _, b := range key.Branches {
		descriptor := root.BranchDescriptor(b.Number)
		j.Branches = append(j.Branches, branchJSON{Number: b.Number, Count: b.Count, Descriptor: descriptor})
	}
	return j, nil
}

func suiteName(suite reshare.Suite) string {
	if suite == reshare.Bitcoin {
		return "bitcoin"
	}
	return suite.String()
}

func (f *File) bondsToJSON() (*bondsJSON, error) {
	t := f.Bonds.Terms
	j := &bondsJSON{
		Amount:              t.Amount,
		EntryFee:            t.EntryFee,
		Delay:               t.Delay,
		DepositDelay:        t.DepositDelay,
		DowntimePenalty:     t.Penalties.Downtime,
		FaultPenalty:        t.Penalties.Fault,
		EquivocationPenalty: t.Penalties.Equivocation,
		Holders:             []holderJSON{},
		States:              []stateJSON{},
	}

	for _, h := range f.Bonds.Holders {
		holder := holderJSON{Name: h.Name, Identity: h.Identity[:], BondKey: h.BondKey[:]}
		if h.Refund.Address != "" {
			holder.RefundAddress = h.Refund.Address
			holder.RefundSignature = h.Refund.Signature[:]
		}
		j.Holders = append(j.Holders, holder)
	}

	for _, state := range f.Bonds.States {
		s := stateJSON{BondDescriptor: state.Descriptor.Bytes(), TxID: state.TxID.String(), Reserve: state.Reserve}
		for i, utxo := range f.BondFederation().Outputs(&state) {
			o, err := utxo.Lock.Output()
			if err != nil {
				return nil, fmt.Errorf("bond transaction %d: %w", state.Descriptor.Number, err)
			}
			s.Outputs = append(s.Outputs, outputJSON{
				Kind:       outputKind(state, i),
				Index:      utxo.OutPoint.Index,
				Value:      utxo.Value,
				Descriptor: o.Descriptor(),
				Script:     o.Script,
				Leaf:       o.Leaf,
				Control:    o.Control,
			})
		}
		j.States = append(j.States, s)
	}
	return j, nil
}

// outputKind returns the kind of a bond transaction's output. The state output comes first, followed by the bonds and
// then the refunds.
func outputKind(state bond.State, index int) string {
	switch {
	case index == 0:
		return "state"
	case index <= len(state.Descriptor.Bonds):
		return "bond"
	}
	return "refund"
}
