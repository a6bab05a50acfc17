package membership

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/pelletier/go-toml/v2"

	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/codec"
	"github.com/frostfed/frostfed/internal/hint"
	"github.com/frostfed/frostfed/protocols"
)

const (
	charterVersion  = 1 // without bonds
	charterBonded   = 2 // with terms
	charterCut      = 2 // more for one with a Cut
	charterTag      = "frostfed/v1/charter"
	maxCharterName  = 64
	maxCharterBytes = 512 << 10 // 128 cards of at most 1.8 kB as base64, with room to spare

	// MaxCharter is the most bytes Bytes returns: the longest names and all cards.
	MaxCharter = 1 + 1 + maxCharterName + 1 + 255 + 1 + 1 + protocols.MaxMembers*(2+maxCard) + termsSize + maxCutSize
)

// ErrCharter is the class of all errors about charters; the text says what to do.
var ErrCharter = errors.New("invalid charter")

// Networks are the Bitcoin networks a charter may name.
var Networks = []string{"regtest", "signet", "testnet4", "mainnet"}

// FederationID is the tagged hash of a charter, 32 bytes.
type FederationID [32]byte

func (f FederationID) String() string { return hex.EncodeToString(f[:]) }

// Charter founds a federation.
type Charter struct {
	Name      string
	Network   string
	Threshold int     // t: members needed to sign
	Cards     []*Card // sorted by host key; the position is the participant's index
	Terms     *Terms  // of bonds and epochs; nil: membership never changes
	Cut       Cut     // of what miners of a pool get; its zero value is none
}

// NewCharter checks and sorts. A threshold of 0 means the default, more than two
// thirds of the members.
func NewCharter(name, network string, threshold int, cards []*Card) (*Charter, error) {
	return newCharter(name, network, cmp.Or(threshold, protocols.DefaultThreshold(len(cards))), cards, nil, Cut{})
}

// NewBonded is NewCharter for a federation whose members lock bonds and may change.
// The threshold follows from terms.
func NewBonded(name, network string, cards []*Card, terms Terms) (*Charter, error) {
	if terms.Den == 0 {
		return nil, fmt.Errorf("%w: the threshold has denominator 0", ErrCharter)
	}
	return newCharter(name, network, terms.Threshold(len(cards)), cards, &terms, Cut{})
}

// WithCut returns the charter of a federation that takes something from the miners of a pool.
func (c *Charter) WithCut(cut Cut) (*Charter, error) {
	return newCharter(c.Name, c.Network, c.Threshold, c.Cards, c.Terms, cut)
}

func newCharter(name, network string, threshold int, cards []*Card, terms *Terms, cut Cut) (*Charter, error) {
	c := &Charter{Name: name, Network: network, Threshold: threshold, Cards: slices.Clone(cards), Terms: terms, Cut: cut}
	slices.SortFunc(c.Cards, byHost)
	if err := c.checkRules(len(c.Cards)); err != nil {
		return nil, err
	}
	if a, b, what := shared(c.Cards); what != "" {
		return nil, charterError("the cards of %q and %q have the same %s; each member gives one card of its own", a, b, what)
	}
	return c, nil
}

// N returns the number of members.
func (c *Charter) N() int { return len(c.Cards) }

// Index returns the position of a member, or -1.
func (c *Charter) Index(id protocols.NodeID) int {
	return slices.IndexFunc(c.Cards, func(card *Card) bool { return card.NodeID() == id })
}

// Members returns the peer IDs in order of index.
func (c *Charter) Members() []protocols.NodeID { return protocols.Map(c.Cards, (*Card).NodeID) }

// ID hashes the canonical bytes.
func (c *Charter) ID() FederationID { return CharterID(c.Bytes()) }

// CharterID is the ID of the charter with those canonical bytes, if they are one: nothing
// is verified.
func CharterID(raw []byte) FederationID { return memberkey.Hash(charterTag, raw) }

// Bytes returns the canonical bytes, which DecodeCharter reads.
func (c *Charter) Bytes() []byte {
	version, cards := c.version(), protocols.Map(c.Cards, (*Card).encode)
	return codec.Write(func(k *codec.Codec) { c.form(k, &version, &cards) }) // sizes were checked
}

// DecodeCharter reads the canonical bytes of a charter and verifies every card.
// There is one encoding of a charter: what it accepts, Bytes returns again.
func DecodeCharter(raw []byte) (*Charter, error) {
	c := new(Charter)
	var version uint8
	var cards [][]byte
	if len(raw) > MaxCharter {
		return nil, charterError("more than %d bytes", MaxCharter)
	}
	if err := codec.Parse(raw, func(k *codec.Codec) { c.form(k, &version, &cards) }); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCharter, err)
	}
	for i, body := range cards {
		card, err := decodeCard(body)
		if err != nil {
			return nil, fmt.Errorf("%w: card %d: %w", ErrCharter, i+1, err)
		}
		c.Cards = append(c.Cards, card)
	}
	if !slices.IsSortedFunc(c.Cards, byHost) {
		return nil, charterError("the cards are in another order")
	}
	return newCharter(c.Name, c.Network, c.Threshold, c.Cards, c.Terms, c.Cut)
}

func (c *Charter) form(k *codec.Codec, version *uint8, cards *[][]byte) {
	codec.Int(k, 1, version)
	k.Check(knownVersion(int(*version)))
	codec.Bytes(k, 1, &c.Name)
	codec.Bytes(k, 1, &c.Network)
	codec.Int(k, 1, &c.Threshold)
	codec.List(k, 1, cards, func(card *[]byte) { codec.Bytes(k, 2, card) })
	k.Check(c.Threshold > 0 && len(*cards) <= protocols.MaxMembers)
	if hasTerms(int(*version)) {
		codec.New(k, &c.Terms).form(k)
	}
	if hasCut(int(*version)) {
		codec.Int(k, 2, &c.Cut.Part)
		codec.Bytes(k, 1, &c.Cut.Script)
		k.Check(c.Cut != Cut{})
	}
}

// version returns the version of the encoding. Charters without bonds keep theirs, and so their ID.
func (c *Charter) version() uint8 {
	version := uint8(charterVersion)
	if c.Terms != nil {
		version = charterBonded
	}
	if c.Cut != (Cut{}) {
		version += charterCut
	}
	return version
}

func knownVersion(v int) bool { return v >= charterVersion && v <= charterBonded+charterCut }
func hasTerms(v int) bool     { return v == charterBonded || v == charterBonded+charterCut }
func hasCut(v int) bool       { return v > charterBonded }

func byHost(a, b *Card) int { return bytes.Compare(a.Host[:], b.Host[:]) }

func charterError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCharter, fmt.Sprintf(format, args...))
}

// checkRules checks everything but the cards, of which there are n.
func (c *Charter) checkRules(n int) error {
	if len(c.Name) == 0 || len(c.Name) > maxCharterName {
		return charterError("the name must have 1 to %d bytes", maxCharterName)
	}
	if !printable(c.Name, ' ') {
		return charterError("the name may hold printable ASCII only")
	}
	if !slices.Contains(Networks, c.Network) {
		return charterError("network %q is unknown; use one of %v", c.Network, Networks)
	}
	if n < 1 || n > protocols.MaxMembers {
		return charterError("%d members; a federation has 1 to %d", n, protocols.MaxMembers)
	}
	if c.Threshold < 1 || c.Threshold > n {
		return charterError("threshold %d of %d members; it must be 1 to %d", c.Threshold, n, n)
	}
	if c.Terms != nil {
		if err := c.Terms.check(c.Network, n); err != nil {
			return charterError("terms: %v", err)
		}
		if want := c.Terms.Threshold(n); c.Threshold != want {
			return charterError("threshold %d of %d members; by the terms it is %d", c.Threshold, n, want)
		}
	}
	if err := c.Cut.check(); err != nil {
		return charterError("%v", err)
	}
	return nil
}

// shared finds two members with the same name or key, and returns their names and what it is, or nothing. Every key of a
// member must be its own: with a shared one, one member could speak for two. Host keys are compared x-only, as their
// signatures are.
func shared(cards []*Card) (a, b, what string) {
	owner := make(map[[2]string]string)
	for _, card := range cards {
		for _, key := range [][2]string{{"name", card.Name}, {"identity key", string(card.Identity[:])}, {"host key", string(card.Host[1:])},
			{"overlay key", string(card.Overlay[:])}, {"bond key", string(card.Bond[:])}} {
			if other, dup := owner[key]; dup {
				return other, card.Name, key[0]
			}
			owner[key] = card.Name
		}
	}
	return "", "", ""
}

// charterFile is the text form.
type charterFile struct {
	Version   int        `toml:"version"`
	Name      string     `toml:"name"`
	Network   string     `toml:"network"`
	Threshold int        `toml:"threshold"`
	Cards     []string   `toml:"cards,multiline"`
	Terms     *termsFile `toml:"terms,omitempty"`
	Pool      *cutFile   `toml:"pool,omitempty"`
}

// ParseCharter reads the text form (TOML), refusing unknown keys.
func ParseCharter(text []byte) (*Charter, error) {
	if len(text) > maxCharterBytes {
		return nil, fmt.Errorf("%w: larger than %d bytes", ErrCharter, maxCharterBytes)
	}
	var f charterFile
	dec := toml.NewDecoder(bytes.NewReader(text)).DisallowUnknownFields()
	if err := dec.Decode(&f); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCharter, tomlError(err))
	}
	if !knownVersion(f.Version) {
		return nil, fmt.Errorf("%w: version %d; this program reads versions %d to %d", ErrCharter, f.Version, charterVersion, charterBonded+charterCut)
	}
	if hasTerms(f.Version) != (f.Terms != nil) || hasCut(f.Version) != (f.Pool != nil) {
		return nil, fmt.Errorf("%w: versions 2 and 4 have [terms], versions 3 and 4 have [pool], and no others do", ErrCharter)
	}
	if len(f.Cards) > protocols.MaxMembers {
		return nil, fmt.Errorf("%w: %d cards; at most %d", ErrCharter, len(f.Cards), protocols.MaxMembers)
	}
	cards := make([]*Card, len(f.Cards))
	for i, line := range f.Cards {
		card, err := ParseCard(line)
		if err != nil {
			return nil, hint.Add(fmt.Errorf("%w: card %d: %w", ErrCharter, i+1, err), "ask the member to run 'frostfed card' again")
		}
		cards[i] = card
	}
	if f.Threshold == 0 {
		return nil, fmt.Errorf("%w: threshold is missing", ErrCharter)
	}
	var err error
	var terms *Terms
	if f.Terms != nil {
		if terms, err = f.Terms.terms(); err != nil {
			return nil, err
		}
	}
	var cut Cut
	if f.Pool != nil {
		if cut, err = NewCut(f.Network, f.Pool.Part, f.Pool.Address); err != nil {
			return nil, err
		}
	}
	return newCharter(f.Name, f.Network, f.Threshold, cards, terms, cut)
}

// Text returns the text form that ParseCharter reads.
func (c *Charter) Text() ([]byte, error) {
	f := charterFile{Version: int(c.version()), Name: c.Name, Network: c.Network, Threshold: c.Threshold, Cards: protocols.Map(c.Cards, (*Card).String)}
	if c.Terms != nil {
		f.Terms = c.Terms.file()
	}
	if c.Cut != (Cut{}) {
		f.Pool = &cutFile{c.Cut.Part, c.CutAddress()}
	}
	body, err := toml.Marshal(f)
	if err != nil {
		return nil, fmt.Errorf("write charter: %w", err)
	}
	head := fmt.Sprintf("# Charter of the federation %q. Every member uses the same file;\n# compare the federation ID with the others: %s\n\n", c.Name, c.ID())
	return append([]byte(head), body...), nil
}

// tomlError names line and key, which the library keeps out of Error().
func tomlError(err error) error {
	var strict *toml.StrictMissingError
	if errors.As(err, &strict) && len(strict.Errors) > 0 {
		row, _ := strict.Errors[0].Position()
		return fmt.Errorf("line %d: unknown key %v", row, strict.Errors[0].Key())
	}
	var decode *toml.DecodeError
	if errors.As(err, &decode) {
		row, col := decode.Position()
		return fmt.Errorf("line %d, column %d: %w", row, col, err)
	}
	return err
}
