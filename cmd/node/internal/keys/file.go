package keys

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hiddeco/sshsig"
	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/cmd/node/internal/cli"
	"github.com/frostfed/frostfed/cmd/node/internal/vote"
	"github.com/frostfed/frostfed/internal/base/signedfile"
	"github.com/frostfed/frostfed/modules/signer"
)

// A fileSigning is one run of 'sign file', or of the entry point for git.
type fileSigning struct {
	vote.Session
	keyName, reference, namespace string
}

func signFileCmd(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "file FILE --key NAME",
		Short: "Sign a file of any size, in OpenSSH's format",
		Long: `Approve your copy of a file, and wait until enough members have approved the same bytes.
Then write FILE.sig, which 'ssh-keygen -Y verify -n file' checks. The key must be of the
suite ed25519. The members receive only the file's name and its SHA-256.

Your approval outlasts the command, so you can interrupt it, and repeat it to get the
signature. 'frostfed sign cancel' ends the approval. At a member with a validator, the
validator decides instead. The exit codes are those of 'frostfed sign message'.

To sign tags and commits, set git's gpg.format to ssh, gpg.ssh.program to frostfed, and
user.signingKey to the key's name.

JSON: SigningRequest of the API.`,
		Example: "  frostfed sign file app-1.4.tar.gz --key releases",
	}
	s := &fileSigning{namespace: signedfile.File}
	addKeyFlags(cmd, &s.keyName, &s.reference)
	return vote.WithSession(a, cmd, &s.Session, func(args []string) error { return s.sign(args[0]) })
}

// sign writes path.sig. It checks all its input before it asks the members.
func (s *fileSigning) sign(path string) error {
	out := path + ".sig"
	if _, err := os.Lstat(out); err == nil {
		return cli.Hinted(fmt.Errorf("%s exists", out), "move it away to sign again")
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	key, err := findKey(&s.Session, s.keyName)
	if err != nil {
		return err
	}
	public, err := sshKey(key)
	if err != nil {
		return err
	}
	sum, context, err := s.read(path)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Err, "frostfed: signing sha256 %x\n", sum)
	r, err := s.open(key, signedfile.Message(s.namespace, sum), context)
	if err != nil {
		return s.VoteError(vote.IfSent(err))
	}
	s.Wait = true
	if r, err = awaitEnd(&s.Session, r.Name, s.warner(r.Name)); err != nil {
		return err
	}
	if err := outcomeError(r); err != nil {
		return err
	}
	err = cli.WriteNew(out, sshsig.Armor(&sshsig.Signature{
		Version: 1, PublicKey: public, Namespace: s.namespace, HashAlgorithm: sshsig.HashSHA256,
		Signature: &ssh.Signature{Format: public.Type(), Blob: r.Result},
	}))
	if err != nil {
		return cli.Hinted(err, "the file is signed; correct this, and repeat the command to get the signature")
	}
	return s.Show(r, func(w io.Writer) { fmt.Fprintln(w, "Wrote", cli.Clean(out)) })
}

// sshKey returns an error unless the key is a usable Ed25519 key.
func sshKey(key *pb.Key) (ssh.PublicKey, error) {
	name := cli.IDOf(key.Name)
	if key.Suite != pb.Suite_SUITE_ED25519 {
		return nil, cli.Hinted(fmt.Errorf("the key %s has the suite %s, but OpenSSH needs ed25519",
			name, cli.EnumText(key.Suite, "SUITE_")), "make a key with 'frostfed key new NAME --suite ed25519'")
	}
	if key.State != pb.Key_STATE_USABLE {
		return nil, cli.NotReady(fmt.Errorf("the key %s cannot sign yet", name), "see 'frostfed status'")
	}
	return ssh.NewPublicKey(ed25519.PublicKey(key.PublicKey))
}

// read returns a file's SHA-256, and the context of its request.
func (s *fileSigning) read(path string) (sum, context []byte, err error) {
	if s.namespace == signedfile.File {
		progress := io.Discard
		if _, ok := cli.TerminalOf(s.Err); ok {
			progress = s.Err
		}
		sum, err = cli.HashFile(s.Ctx, path, progress)
		return sum, []byte(filepath.Base(path)), err
	}
	object, err := s.ReadFile(path, signer.MaxContext)
	if err != nil {
		return nil, nil, cli.Hinted(err, "the members read the whole tag or commit, which may have up to 64 KiB")
	}
	hash := sha256.Sum256(object)
	return hash[:], object, nil
}

// open opens and approves a request. Its idempotency key follows from its content, so a repeated command finds the
// first one's request, and gets the signature even if the other members have gone offline since.
func (s *fileSigning) open(key *pb.Key, message, context []byte) (*pb.SigningRequest, error) {
	ctx, cancel := s.AfterPrompt() // hashing can take minutes
	defer cancel()
	s.Submit = ctx
	request := &pb.SigningRequest{
		Key: key.Name, Reference: s.reference, Context: context,
		Payload: &pb.SigningRequest_Rfc9591_{Rfc9591: &pb.SigningRequest_Rfc9591{Message: message}},
	}
	id := sha256.Sum256(fmt.Appendf(nil, "%q%q%q%q", key.Name, s.reference, message, context))
	for {
		r, err := openRequest(&s.Session, request, hex.EncodeToString(id[:]))
		isTaken := cli.HasReason(err, pb.ErrorInfo_REASON_REQUEST_ID_REUSED) // any caller can compute the key
		if r.GetState() != pb.SigningRequest_STATE_CANCELLED && !isTaken {
			return r, err
		}
		id = sha256.Sum256(id[:]) // a cancelled request keeps its idempotency key (G9)
	}
}

// warner returns a function that prints the member's new warnings about a request.
func (s *fileSigning) warner(name string) func() {
	isPrinted := make(map[string]bool)
	return func() {
		r, _ := s.Member.GetSigningRequest(s.Ctx, &pb.GetSigningRequestRequest{Name: name}) // the wait reports errors
		for _, warning := range r.GetPreview().GetWarnings() {
			if !isPrinted[warning] {
				isPrinted[warning] = true
				fmt.Fprintf(s.Err, "frostfed: WARNING: %s\n", cli.Clean(warning))
			}
		}
	}
}
