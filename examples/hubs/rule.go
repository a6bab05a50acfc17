package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/frostfed/frostfed"
)

const (
	// founders is the number of candidates that found the federation. It is the fewest that tolerate an attacker.
	founders = 4

	// maxCandidates lets three running members be a third of the candidates, which a newcomer needs; see join.
	maxCandidates = 9
)

// A rule selects the next committee at one hub. It keeps the members that have not left, cheated or been absent for
// long, and adds candidates only if the rest would tolerate fewer faults.
type rule struct {
	candidates []frostfed.Peer // in the operators' order
	patience   time.Duration   // how long a node may be absent

	// dir has a file for each node that the log has ever excluded, because the log itself forgets them.
	dir string

	// seen holds when each member and applicant was last connected, or first appeared. Only next writes it. A restart
	// clears it, so that a hub does not blame others for the time that it was off.
	seen map[frostfed.Card]time.Time
}

func newRule(cards []frostfed.Card, patience time.Duration, dir string) (*rule, error) {
	if len(cards) < founders || len(cards) > maxCandidates {
		return nil, fmt.Errorf("there are %d candidates; list %d to %d", len(cards), founders, maxCandidates)
	}
	r := &rule{patience: patience, dir: dir}
	for i, card := range cards {
		name, id, err := card.Owner()
		if err != nil {
			return nil, fmt.Errorf("candidate %d: %w", i+1, err)
		}
		if slices.ContainsFunc(r.candidates, func(p frostfed.Peer) bool { return p.Name == name || p.ID == id }) {
			return nil, fmt.Errorf("candidate %d repeats the name or the ID of another", i+1)
		}
		r.candidates = append(r.candidates, frostfed.Peer{Name: name, ID: id, Card: card})
	}
	return r, os.MkdirAll(dir, 0o700)
}

// next is the hub's Config.NextCommittee.
func (r *rule) next(_ context.Context, s frostfed.Status) (list []frostfed.Card, _ error) {
	for _, id := range s.Excluded {
		if err := os.WriteFile(filepath.Join(r.dir, id.String()), nil, 0o600); err != nil {
			return nil, err
		}
	}

	// The hubs go through the candidates in order, so old and new hubs agree on whose turn it is.
	nodes, spare := slices.Concat(s.Members, s.Applicants), r.candidates
	seen := make(map[frostfed.Card]time.Time)
	for _, p := range nodes {
		spare = spare[1+slices.IndexFunc(spare, func(c frostfed.Peer) bool { return c.ID == p.ID }):]
		if seen[p.Card] = r.seen[p.Card]; p.Connected || seen[p.Card].IsZero() {
			seen[p.Card] = time.Now()
		}
	}
	r.seen = seen

	staying := slices.DeleteFunc(slices.Clone(s.Members), func(p frostfed.Peer) bool { return p.Departing })
	floor := max(founders, (len(staying)-1)/3*3+1)
	for i, p := range slices.Concat(nodes, spare) {
		_, err := os.Stat(filepath.Join(r.dir, p.ID.String()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		isExcluded, isAbsent := err == nil, i < len(nodes) && time.Since(seen[p.Card]) > r.patience
		if !isExcluded && !isAbsent && (i < len(s.Members) || len(list) < floor) {
			list = append(list, p.Card)
		}
	}
	if len(list) < floor {
		return nil, errors.New("no candidate is left; the operators must vet another")
	}
	return list, nil
}
