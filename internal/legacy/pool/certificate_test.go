package pool

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/crypto/memberkey"
)

// address is the key of a pool's address.
func address(t *testing.T, seed byte) *memberkey.HostKey {
	t.Helper()
	keys, err := memberkey.Derive(bytes.Repeat([]byte{seed}, memberkey.SeedSize), 0)
	if err != nil {
		t.Fatal(err)
	}
	return &keys.Host
}

func output(k *memberkey.HostKey) [32]byte {
	public := k.Public()
	return [32]byte(public[1:])
}

func certify(t *testing.T, signer, key *memberkey.HostKey, from, until bitcoin.Height) Certificate {
	t.Helper()
	c := Certificate{Signer: output(signer), Key: output(key), From: from, Until: until}
	message := c.Message()
	var err error
	if c.Sig, err = signer.Sign(message[:], [32]byte{1}); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestFollow: certificates lead from any address that the pool had to the one that a block pays, in whatever order they
// come, and nobody else's lead anywhere.
func TestFollow(t *testing.T) {
	a, b, c, thief := address(t, 1), address(t, 2), address(t, 3), address(t, 4)
	all := []Certificate{certify(t, a, a, 0, 100), certify(t, b, b, 144, 250), certify(t, a, b, 144, 200), certify(t, b, c, 288, 300), certify(t, c, c, 288, 350)}
	forged := certify(t, thief, thief, 0, 900)
	forged.Signer = output(c)
	for name, test := range map[string]struct {
		from   *memberkey.HostKey
		height bitcoin.Height
		chain  []Certificate
		key    *memberkey.HostKey
		until  bitcoin.Height
		err    error
	}{
		"from the first":                   {a, NoEnd, all, c, 350, nil},
		"from a later one":                 {b, NoEnd, all, c, 350, nil},
		"from the newest":                  {c, NoEnd, all, c, 350, nil},
		"the last block of the first":      {a, 143, all, a, 143, nil},
		"the first block of the second":    {a, 144, all, b, 287, nil},
		"the last block of the second":     {b, 287, all, b, 287, nil},
		"the first block of the third":     {a, 288, all, c, 350, nil},
		"the second, before blocks pay it": {b, 143, all, nil, 0, ErrUncertified},
		"only the first":                   {a, NoEnd, all[:1], a, 100, nil},
		"the second for longer":            {a, NoEnd, all[:3], b, 250, nil},
		"from an unknown one":              {thief, NoEnd, all, nil, 0, ErrUncertified},
		"none":                             {a, NoEnd, nil, nil, 0, ErrUncertified},
		"a stranger's":                     {a, NoEnd, []Certificate{all[0], certify(t, thief, thief, 0, 900)}, a, 100, nil},
		"with a wrong signature":           {a, NoEnd, append(slices.Clone(all), forged), nil, 0, ErrCertificate},
		"in a circle, of members":          {a, NoEnd, []Certificate{certify(t, a, b, 0, 200), certify(t, b, a, 0, 100)}, a, 100, nil},
	} {
		for range 2 {
			key, until, err := Follow(output(test.from), test.chain, test.height)
			if !errors.Is(err, test.err) || err == nil && (key != output(test.key) || until != test.until) {
				t.Errorf("%s: until %d, %v", name, until, err)
			}
			test.chain = slices.Clone(test.chain)
			slices.Reverse(test.chain)
		}
	}
	for name, change := range map[string]func(*Certificate){"from": func(c *Certificate) { c.From-- }, "until": func(c *Certificate) { c.Until++ }} {
		changed := all[1]
		if change(&changed); changed.Valid() {
			t.Errorf("somebody can change %s when a certificate holds", name)
		}
	}
}
