package library

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
	"github.com/btcsuite/btcd/btcec/v2"

	"github.com/frostfed/frostfed"
	"github.com/frostfed/frostfed/api/client"
	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/bitcoin"
	"github.com/frostfed/frostfed/bitcoin/chain"
	"github.com/frostfed/frostfed/funds"
	"github.com/frostfed/frostfed/internal/testutil/level"
	"github.com/frostfed/frostfed/internal/testutil/libtest"
	"github.com/frostfed/frostfed/internal/testutil/must"
	"github.com/frostfed/frostfed/server"
)

// Without a Bitcoin network, keys can sign hashes, but they don't have addresses and can't sign PSBTs or BIP 322
// messages (spec signer-12).
func TestBitcoinFeaturesRequireANetwork(t *testing.T) {
	t.Parallel()
	configs, cards := libtest.InitMembers(t, "alice", "bob")
	ctx := libtest.Context(t)
	method := frostfed.ByCards{Name: "test", Cards: cards}
	withFunds := configs[0]
	withFunds.Funds = funds.New(funds.Config{Chain: struct{ chain.Backend }{}})
	libtest.WantError(t, "CreateFederation with funds",
		frostfed.CreateFederation(ctx, withFunds, method), frostfed.ErrNoNetwork)

	for _, cfg := range configs {
		var log strings.Builder
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		must.Succeed(t, "CreateFederation", frostfed.CreateFederation(ctx, cfg, method))
		if !strings.Contains(log.String(), "no Bitcoin network") {
			t.Errorf("CreateFederation logged %q, want it to mention the missing network", &log)
		}
	}

	alice := libtest.Open(t, configs[0])
	bob := libtest.Open(t, configs[1], alice)
	key := libtest.MakeKey(t, "k", alice, bob)
	libtest.SignAndVerify(t, key, key.PublicKey(), "a hash needs no network")
	must.Succeed(t, "Backup", frostfed.Backup(configs[0], filepath.Join(t.TempDir(), "backup")))

	s, err := server.Start(alice, server.Config{})
	must.Succeed(t, "start the server", err)
	request := func(r *pb.SigningRequest) error {
		r.Key = "keys/k"
		return libtest.ErrorOf(s.Client().CreateSigningRequest(ctx, &pb.CreateSigningRequestRequest{SigningRequest: r}))
	}

	packet, _ := libtest.NewSpend(t, key.PublicKey())
	raw, err := bitcoin.EncodePSBT(packet)
	must.Succeed(t, "encode the PSBT", err)
	psbt := &pb.SigningRequest{Payload: &pb.SigningRequest_Psbt_{Psbt: &pb.SigningRequest_Psbt{Psbt: raw}}}
	message := &pb.SigningRequest{Payload: &pb.SigningRequest_Bip322_{Bip322: &pb.SigningRequest_Bip322{}}}
	addresses := &pb.ListAddressesRequest{Parent: "keys/k"}

	results := map[string]struct{ library, api error }{
		"an address": {libtest.ErrorOf(key.Address(0)), libtest.ErrorOf(s.Client().ListAddresses(ctx, addresses))},
		"a PSBT":     {libtest.ErrorOf(key.SignPSBT(ctx, packet)), request(psbt)},
		"BIP 322":    {libtest.ErrorOf(key.SignMessage(ctx, 0, nil)), request(message)},
	}
	for what, got := range results {
		libtest.WantError(t, what, got.library, frostfed.ErrNoNetwork)
		if client.ErrorInfo(got.api).GetReason() != pb.ErrorInfo_REASON_NOT_IN_CHARTER {
			t.Errorf("%s through the API: error = %v, want REASON_NOT_IN_CHARTER", what, got.api)
		}
	}

	libtest.WantError(t, "Descriptor", libtest.ErrorOf(key.Descriptor()), frostfed.ErrNoNetwork)
	shown, err := s.Client().GetKey(ctx, &pb.GetKeyRequest{Name: "keys/k"})
	if err != nil || shown.OutputDescriptor != "" {
		t.Errorf("GetKey = {%v}, %v; want a key without a descriptor", shown, err)
	}

	t.Run("the key can be recovered without frostfed", func(t *testing.T) {
		level.Need(t, level.CI)
		recoveryFile := filepath.Join(configs[0].Dir, "recovery.json")
		script := exec.Command("python3", "../../docs/operations/recover_keys.py", recoveryFile)
		for _, cfg := range configs {
			script.Args = append(script.Args, decryptSeed(t, cfg))
		}
		output, err := script.Output()
		must.Succeed(t, "recover_keys.py", err)

		var recovered []map[string]string
		must.Succeed(t, "parse its output", json.Unmarshal(output, &recovered))
		secret, err := hex.DecodeString(recovered[len(recovered)-1]["secret_key"])
		must.Succeed(t, "parse the newest key", err)
		_, public := btcec.PrivKeyFromBytes(secret)
		if !bytes.Equal(public.SerializeCompressed()[1:], key.PublicKey()) {
			t.Errorf("the script printed %s, want it to end with the secret for %x", output, key.PublicKey())
		}
	})
}

// decryptSeed writes a member's master seed to a new file and returns the path.
func decryptSeed(t *testing.T, cfg frostfed.Config) string {
	encrypted, err := os.ReadFile(filepath.Join(cfg.Dir, "keys", "seed.age"))
	must.Succeed(t, "read the seed", err)
	identity, err := age.NewScryptIdentity(string(cfg.Passphrase))
	must.Succeed(t, "use the passphrase", err)
	reader, err := age.Decrypt(armor.NewReader(bytes.NewReader(encrypted)), identity)
	must.Succeed(t, "open the seed", err)
	seed, err := io.ReadAll(reader)
	must.Succeed(t, "decrypt the seed", err)

	path := filepath.Join(t.TempDir(), "seed.txt")
	must.Succeed(t, "write the seed", os.WriteFile(path, seed, 0o600))
	return path
}
