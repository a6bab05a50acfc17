package discovery

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"github.com/frostfed/frostfed/internal/base/barehost"
	"github.com/frostfed/frostfed/internal/testutil/must"
)

// Records are limited per provider, per network under a key, and in total. Early records cannot lock out later
// providers.
func TestProvidersAreBounded(t *testing.T) {
	h := must.Get(barehost.New(barehost.Config{}))
	defer h.Close()

	now := time.Now()
	subnet := func(i int) netip.Prefix {
		return netip.PrefixFrom(netip.AddrFrom4([4]byte{51, byte(i >> 8), byte(i), 0}), 24)
	}
	id := func(i int) peer.ID { return peer.ID(fmt.Sprintf("%06d", i)) }
	record := func(id peer.ID, from netip.Prefix, delay time.Duration) provider {
		return provider{info: peer.AddrInfo{ID: id}, net: from, at: now.Add(delay)}
	}
	honest := record("honest", subnet(7), 0)

	t.Run("keys of one provider", func(t *testing.T) {
		store := newRecords(h, addrFilter{}, nil)
		for i := range 100 {
			store.add(fmt.Sprint("key", i), record("one", subnet(1), 0))
		}

		wantCount(t, "keys", len(store.keys), keysPerProvider)
		wantCount(t, "records", store.total, keysPerProvider)
	})

	t.Run("providers of one key", func(t *testing.T) {
		store := newRecords(h, addrFilter{}, nil)
		store.add("federation", honest)

		for i := range 1000 {
			store.add("federation", record(id(i), subnet(1), time.Duration(i)))
		}
		wantCount(t, "providers after a flood from one network", len(store.keys["federation"]), providersPerNet+1)

		for i := range 2000 {
			store.add("federation", record(id(20_000+i), subnet(10+i%1000), time.Duration(i)))
		}
		wantCount(t, "providers after a flood from 1,000 networks", len(store.keys["federation"]), providersPerKey)
		wantCount(t, "counted providers", len(store.perProvider), providersPerKey)
		wantCount(t, "records", store.total, providersPerKey)
	})

	t.Run("answers and expiry", func(t *testing.T) {
		store := newRecords(h, addrFilter{}, nil)
		store.add("federation", honest)
		for i := range 6 * providersPerNet {
			store.add("federation", record(id(i), subnet(100+i/providersPerNet), 0))
		}

		// An answer includes providers from every network.
		answer := store.sample([]byte("federation"))
		wantCount(t, "providers in an answer", len(answer), maxAnswerProviders)
		if !slices.ContainsFunc(answer, func(i peer.AddrInfo) bool { return i.ID == "honest" }) {
			t.Error("the answer is missing the honest provider, which is alone in its network")
		}

		networks := make(map[netip.Prefix]bool)
		for _, p := range store.keys["federation"] {
			if slices.ContainsFunc(answer, func(i peer.AddrInfo) bool { return i.ID == p.info.ID }) {
				networks[p.net] = true
			}
		}
		wantCount(t, "networks in an answer", len(networks), len(store.perNetwork))

		// Records expire after providerValidity.
		store.add("federation", record("late", subnet(8), providerValidity+time.Minute))
		wantCount(t, "records after the expiry", store.total, 1)
		wantCount(t, "providers after the expiry", len(store.keys["federation"]), 1)
	})

	t.Run("a refreshed record does not expire", func(t *testing.T) {
		store := newRecords(h, addrFilter{}, nil)
		store.add("federation", honest)
		store.add("federation", record("honest", honest.net, providerValidity/2))

		store.add("federation", record("late", subnet(8), providerValidity+time.Minute))

		wantCount(t, "records of the refreshed provider", store.perProvider["honest"], 1)
	})

	t.Run("records in total", func(t *testing.T) {
		store := newRecords(h, addrFilter{}, nil)
		for i := range maxProviders + 100 {
			store.add(fmt.Sprint("key", i/4), record(id(i), subnet(i), 0))
		}

		wantCount(t, "records", store.total, maxProviders)
	})

	t.Run("a network that fills the store makes room for others", func(t *testing.T) {
		store := newRecords(h, addrFilter{}, nil)
		for i := range maxProviders + 100 {
			store.add(fmt.Sprint("key", i/4), record(id(i), subnet(1), 0))
		}

		store.add("federation", honest)

		wantCount(t, "providers of the federation", len(store.keys["federation"]), 1)
		wantCount(t, "records", store.total, maxProviders)
		wantCount(t, "records of the flooding network", store.perNetwork[subnet(1)], maxProviders-1)
		wantCount(t, "networks", len(store.perNetwork), 2)
	})
}

func wantCount(t *testing.T, what string, got, want int) {
	t.Helper()
	if got != want {
		t.Errorf("got %d %s, want %d", got, what, want)
	}
}
