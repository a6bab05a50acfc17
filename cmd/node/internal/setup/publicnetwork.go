package setup

import (
	"bufio"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/config"
)

const publicNetworkFlag = "public-network"

const publicNetworkText = `Nodes behind home routers need help reaching each other. You can either run your own server
('frostfed relay', passed with --seed) or use the public IPFS network, which doesn't need one.

On the public network, third parties learn this node's IP address and peer ID, and that it
runs frostfed. They can see which members it looks up and contacts, when, and how much it sends.
They can delay connections, but can't read or modify messages or impersonate a member.
If you answer no, you may not be able to reach members that answer yes.
See docs/operations/network.md.
`

func addPublicNetworkFlag(cmd *cobra.Command) {
	cmd.Flags().Bool(publicNetworkFlag, false, "find other members through the public IPFS network, "+
		"which reveals this node's address to third parties; your choice is saved")
}

// flaggedConsent returns the value of --public-network, or config.Ask if the flag isn't set.
func flaggedConsent(cmd *cobra.Command) config.Consent {
	if !cmd.Flags().Changed(publicNetworkFlag) {
		return config.Ask
	}
	agrees, _ := cmd.Flags().GetBool(publicNetworkFlag) // the flag exists
	return config.ConsentOf(agrees)
}

// A PublicNetworkChoice decides whether the node in a data directory uses the public network.
type PublicNetworkChoice struct {
	App     *cli.App
	Dir     string
	Flagged config.Consent // value of --public-network, or config.Ask if it isn't set
}

// Choose updates file and saves the answer, if the flag or the operator provides one. It only prompts if the members
// may have no other way to find each other, and only on a terminal: a "yes" that a script pipes in for some other
// question must not publish the node's address.
func (c PublicNetworkChoice) Choose(ctx context.Context, file *config.File, isBehindNAT bool) error {
	answer := c.Flagged
	hasDiscovery := len(file.Seeds) > 0 || file.LAN
	isUndecided := answer == config.Ask && file.PublicNetwork == config.Ask
	if isUndecided && isBehindNAT && !hasDiscovery {
		if _, isTerminal := cli.TerminalOf(c.App.In); !isTerminal {
			return nil
		}
		var err error
		if answer, err = c.ask(ctx); err != nil {
			return err
		}
	}
	if answer == config.Ask || answer == file.PublicNetwork {
		return nil
	}

	file.PublicNetwork = answer
	if _, err := config.Update(c.Dir, func(f *config.File) { f.PublicNetwork = answer }); err != nil {
		return err
	}
	fmt.Fprintf(c.App.Err, "frostfed: saved public_network = %q in %s\n", answer, config.Path(c.Dir))
	return nil
}

func (c PublicNetworkChoice) ask(ctx context.Context) (config.Consent, error) {
	fmt.Fprintf(c.App.Err, "%s\n", publicNetworkText)
	input := bufio.NewScanner(c.App.In) // a terminal yields one line at a time, so no later input is consumed
	agrees, err := c.App.PromptYesNo(ctx, input, "Use the public network?")
	if err != nil {
		return config.Ask, fmt.Errorf("no answer to the public network prompt: %w", err)
	}
	return config.ConsentOf(agrees), nil
}
