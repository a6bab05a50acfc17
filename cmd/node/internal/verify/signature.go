package verify

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/verify"
)

// maxVerifiedMessage is the message size limit, in bytes. It's larger than anything a federation will sign.
const maxVerifiedMessage = 16 << 20

func verifySignatureCmd(a *cli.App) *cobra.Command {
	var address, descriptor, suite, text, file string
	var key publicKeyFlag
	var raw []byte
	cmd := &cobra.Command{
		Use:   "signature SIGNATURE",
		Short: "Verify a message signature",
		Long: `Verify a signature from 'frostfed sign message', without a daemon. The exit code is 0 only if
the signature is valid.

With --address, SIGNATURE is a BIP 322 "simple" signature, with or without the "smp" prefix.
With --descriptor, it's the same for the descriptor's first address, as in a proof of reserves.
With --public-key, SIGNATURE covers the raw message. The bitcoin suite follows BIP 340 and
requires a 32-byte message; all other suites follow RFC 9591.

Keys and signatures can be in any format printed by 'frostfed key show' and 'frostfed sign
message', with or without --json. An OpenSSH or PEM key implies --suite ed25519.

JSON: an object with one boolean field, valid.`,
		Example: `  frostfed verify signature AUHd69Pr... --address bc1p... --text "reserves of week 47"
  frostfed verify signature "$(cat release.sig)" --suite ed25519 --file release.txt \
      --public-key 3b6a27bcceb6a42d62a3a8d02a6f0d73653215771de243a63ac048a18b59da29`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			message := append([]byte(text), raw...) // at most one of these flags is set
			if cmd.Flags().Changed("file") {
				if message, err = a.ReadFile(file, maxVerifiedMessage); err != nil {
					return err
				}
			}

			conclusion := "the signature is valid"
			switch {
			case cmd.Flags().Changed("descriptor"):
				signature := bip322Signature(args[0])
				proof := bitcoin.ReserveProof{Message: string(message), Descriptor: descriptor, Signature: signature}
				err = proof.Verify()
				conclusion = "the descriptor's key signed this message; its owner and balance were NOT checked"
			case cmd.Flags().Changed("address"):
				err = verify.Message(address, message, bip322Signature(args[0]))
			default:
				signature, parseErr := cli.ParseBytes(args[0])
				if parseErr != nil {
					return cli.Usage(fmt.Errorf("the signature is %w", parseErr), "for BIP 322, pass --address")
				}
				if key.isEd25519 && !cmd.Flags().Changed("suite") {
					suite = "ed25519"
				}
				suite = strings.TrimPrefix(strings.ToLower(suite), "suite_")
				err = verify.Signature(suite, key.raw, message, signature)
			}
			isRejected := errors.Is(err, verify.ErrSignature) || errors.Is(err, bitcoin.ErrBIP322)
			if isRejected && !errors.Is(err, errors.ErrUnsupported) { // an unsupported signature may be valid
				return cli.FailAs(cli.ReasonCheckFailed, err,
					"check the key and the suite; the message must match byte for byte")
			}
			if err != nil {
				return cli.Usage(err, "")
			}

			return a.Show(cli.JSONParts{"valid": true}, func(w io.Writer) { fmt.Fprintln(w, conclusion) })
		},
	}

	f := cmd.Flags()
	f.StringVar(&address, "address", "", "Taproot address the message was signed for")
	f.StringVar(&descriptor, "descriptor", "", "the key's descriptor, tr(XPUB/<0;1>/*)#CHECKSUM")
	f.Var(&key, "public-key", "the public `KEY` in hex, base64, OpenSSH or PEM format")
	f.StringVar(&suite, "suite", "bitcoin", "the key's suite: bitcoin, ed25519, ristretto255, p256 or secp256k1")
	f.StringVar(&text, "text", "", "the message as text")
	f.BytesHexVar(&raw, "hex", nil, "the message in hexadecimal")
	f.StringVar(&file, "file", "", "file containing the message (- for standard input)")

	cmd.MarkFlagsOneRequired("address", "descriptor", "public-key")
	cmd.MarkFlagsMutuallyExclusive("address", "descriptor", "public-key")
	cmd.MarkFlagsMutuallyExclusive("address", "descriptor", "suite")
	cmd.MarkFlagsOneRequired("text", "hex", "file")
	cmd.MarkFlagsMutuallyExclusive("text", "hex", "file")
	return cmd
}
