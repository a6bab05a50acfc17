//go:build !toygroup

package bip445

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"testing"
)

// The official vector files list keys, nonces and tweaks once per group, and their cases refer to them by index. The
// files in testdata spell every value out in the case. The tests read both forms.

type pools struct {
	PubShares, PubNonces, Tweaks, SecShares, SecNonces []hexBytes
}

type poolIndices struct {
	PubShareIndices []*int `json:"pubshare_indices"`
	PubNonceIndices []*int `json:"pubnonce_indices"`
	TweakIndices    []*int `json:"tweak_indices"`
	SecShareIndex   *int   `json:"secshare_index"`
	SecNonceIndex   *int   `json:"secnonce_index"`
}

// resolve sets the values that a case gives by index. A null index stands for an absent value, and a null list for
// an absent list, which is not the same as an empty list.
func (p pools) resolve(v *vector) error {
	var err error
	one := func(value *hexBytes, pool []hexBytes, index *int) {
		switch {
		case index == nil:
		case *index < 0 || *index >= len(pool):
			err = errors.Join(err, fmt.Errorf("index %d into a pool of %d values", *index, len(pool)))
		default:
			*value = pool[*index]
		}
	}
	list := func(values *[]hexBytes, pool []hexBytes, indices []*int) {
		if indices == nil {
			return
		}
		*values = make([]hexBytes, len(indices))
		for i, index := range indices {
			one(&(*values)[i], pool, index)
		}
	}
	list(&v.PubShares, p.PubShares, v.PubShareIndices)
	list(&v.PubNonces, p.PubNonces, v.PubNonceIndices)
	list(&v.Tweaks, p.Tweaks, v.TweakIndices)
	one(&v.SecShare, p.SecShares, v.SecShareIndex)
	one(&v.SecNonce, p.SecNonces, v.SecNonceIndex)
	return err
}

func TestIndexedCasesReadLikeSpelledOutCases(t *testing.T) {
	for _, c := range []struct{ indexed, spelled string }{
		{`"pubshare_indices": [1, null, 0]`, `"pubshares": ["A1", null, "A0"]`},
		{`"pubshare_indices": []`, `"pubshares": []`},
		{`"pubshare_indices": null`, `"pubshares": null`},
		{`"pubnonce_indices": [1, 1], "tweak_indices": [0]`, `"pubnonces": ["B1", "B1"], "tweaks": ["C0"]`},
		{`"secshare_index": 0, "secnonce_index": 1`, `"secshare": "D0", "secnonce": "E1"`},
	} {
		var g group
		file := fmt.Sprintf(`{"pubshares": ["A0", "A1"], "pubnonces": ["B0", "B1"], "tweaks": ["C0"],
			"secshares": ["D0"], "secnonces": ["E0", "E1"], "valid_tests": [{%s}, {%s}]}`, c.indexed, c.spelled)
		if err := json.Unmarshal([]byte(file), &g); err != nil {
			t.Fatal(err)
		}
		var read []vector
		g.each(t, g.Valid, func(_ *testing.T, _ string, v vector) {
			v.poolIndices = poolIndices{}
			read = append(read, v)
		})
		if !reflect.DeepEqual(read[0], read[1]) {
			t.Errorf("{%s} reads as\n%+v, want\n%+v", c.indexed, read[0], read[1])
		}
	}
}
