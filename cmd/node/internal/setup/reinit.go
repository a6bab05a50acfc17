package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
	"github.com/frostfed/frostfed/crypto/memberkey"
	"github.com/frostfed/frostfed/internal/base/filemode"
	"github.com/frostfed/frostfed/internal/base/hint"
	"github.com/frostfed/frostfed/internal/member/datadir"
	"github.com/frostfed/frostfed/internal/member/datadir/keystore"
	"github.com/frostfed/frostfed/internal/member/peering"
)

// update applies the flags to an existing node. It checks everything before writing, and never writes the master seed.
func (r *initRun) update(ctx context.Context) error {
	dir := datadir.Dir(r.dir)
	old, err := dir.Card()
	if err != nil {
		return err
	}
	if !r.isGiven("name") {
		r.name = old.Name
	}
	if !r.isGiven("refund-address") {
		r.refund = old.Refund.Address
	}

	file, err := config.Load(r.dir, r.apply)
	isMissing := errors.Is(err, config.ErrMissing) // the first run may have been interrupted
	if isMissing {
		file = r.newFile()
		err = file.Validate()
	}
	if err := hint.Join(err, dir.CheckWriters(), filemode.CheckWriters(config.Path(r.dir))); err != nil {
		return err
	}
	if err := r.checkCardFields(file.Network); err != nil {
		return err
	}

	// Once there's a federation, only accept a rerun that has nothing to change, as provisioning tools expect.
	if err := r.checkNoFederation(); err != nil {
		saved, loadErr := config.Load(r.dir)
		isSame := loadErr == nil && bytes.Equal(saved.Text(), file.Text()) &&
			r.name == old.Name && r.refund == old.Refund.Address
		if !isSame || r.Explain(err).Reason != cli.ReasonAlreadyExists {
			return err
		}
		r.hasFederation = true
	}

	keys, err := r.unlock(ctx)
	if err != nil {
		return err
	}
	if r.hasFederation {
		return r.show(ctx, initResult{Rerun: true}, old, file)
	}

	// The addresses can change without a flag, for example if config.toml was edited by hand.
	network := peering.Network{Peering: r.withEnv(file).Peering}
	card, err := datadir.ReviseCard(old, keys, r.name, r.refund, network)
	if err != nil {
		return err
	}

	// A 'frostfed create' in another terminal may have finished while we waited for the passphrase.
	if err := r.checkNoFederation(); err != nil {
		return err
	}

	// Save the settings first, so that the card is left alone if the file can't be edited.
	result := initResult{Rerun: true, CardChanged: card != old}
	if isMissing {
		err = file.Write(r.dir)
	} else {
		result.Changed, err = config.Update(r.dir, r.apply)
	}
	if err != nil {
		return err
	}
	r.MarkChanged()
	if result.CardChanged {
		if err := dir.SaveCard(card); err != nil {
			return cli.Hinted(err, "the settings were saved; run this command again to update the card")
		}
	}

	if r.isGiven("work-factor") {
		r.Warn("--work-factor was ignored, because the master seed already exists; see 'frostfed admin passphrase'")
	}
	return r.show(ctx, result, card, file)
}

// unlock decrypts the master seed. A rerun does this even if it won't sign a card, so that an operator who enters a
// different passphrase isn't left believing that it replaced the old one.
func (r *initRun) unlock(ctx context.Context) (*memberkey.Keys, error) {
	phrase, err := r.Passphrase(ctx, r.phrase, cli.ExistingPassphrase)
	if err != nil {
		return nil, err
	}
	defer clear(phrase)

	keys, err := datadir.Dir(r.dir).Keys(phrase)
	if errors.Is(err, keystore.ErrPassphrase) {
		return nil, cli.WithHint(fmt.Errorf("%s already contains a node: %w", r.dir, err),
			"use its passphrase to change its settings, or create another node with 'frostfed init --dir NEW'")
	}
	return keys, err
}
