package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/libp2p/go-libp2p/core/peer"
	"google.golang.org/protobuf/proto"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/internal/base/xslices"
	"github.com/frostfed/frostfed/internal/member"
	"github.com/frostfed/frostfed/internal/member/archive"
	"github.com/frostfed/frostfed/internal/modules/keys"
	"github.com/frostfed/frostfed/internal/protocols/replica"
	"github.com/frostfed/frostfed/internal/server/rpc"
	"github.com/frostfed/frostfed/protocols/membership"
	"github.com/frostfed/frostfed/protocols/module"
)

// describe writes the review of p and, unless p has ended, its preview. Clients only display them, so they must show
// every field of the change. members is the member's preview of an undecided membership change, and nil otherwise.
//
// Anything that takes another query is left to [service.addDetails].
func (conv converter) describe(p *pb.Proposal, members *member.Preview) {
	p.Review = &pb.Review{Title: cmp.Or(p.Description, "a proposal for the "+rpc.Escape(p.Module)+" module")}
	r := rpc.Reviewer{Proposal: p}
	if members != nil && p.GetRotateShares() == nil {
		p.Preview = conv.membersPreview(members)
	}

	switch change := p.Change.(type) {
	case nil:
		r.Problem("this node can't decode the proposal")
	case *pb.Proposal_AdmitMember_:
		conv.describeAdmission(r, change.AdmitMember)
	case *pb.Proposal_RemoveMember_:
		conv.describeRemoval(r, change.RemoveMember)
	case *pb.Proposal_RotateShares_:
		conv.describeRotation(r, change.RotateShares, members)
	case *pb.Proposal_CreateKey_:
		conv.describeNewKey(r, change.CreateKey)
	case *pb.Proposal_RetireKey_:
		describeRetirement(r, change.RetireKey)
	case *pb.Proposal_UpgradeModule_:
		r.Detail("upgrades", "%s to version %d", rpc.Escape(change.UpgradeModule.Module), change.UpgradeModule.Version)
		r.Effect("Any node whose binary doesn't support this version will stop following the log. This can't be " +
			"undone, so no one can go back to such a binary.")
	default:
		conv.funds.Describe(r)
	}
}

func (conv converter) describeAdmission(r rpc.Reviewer, admit *pb.Proposal_AdmitMember) {
	if card, err := membership.ParseCard(admit.Card); err != nil {
		r.Problem("the card is invalid: " + rpc.Escape(err.Error()))
	} else {
		r.Literal("new member", card.Name)
		r.Detail("fingerprint", "%s", card.Fingerprint())
		r.Literal("peer ID", peer.ID(card.NodeID()).String())
		r.Detail("addresses", "%s", strings.Join(xslices.Map(card.Addrs, rpc.Escape), " "))
		r.Warn(conv.namesakes(card)...)
	}
	r.Literal("card", admit.Card)
	r.Detail("note", "anyone can pick any name; over a channel you trust, have the new member's operator read you the "+
		"fingerprint printed by 'frostfed admin card'")

	if admit.Replaces != "" {
		r.Detail("replaces", "%s", conv.nodeText(admit.Replaces))
	}
	if admit.SpareSerial != 0 {
		r.Detail("spare serial", "%d; the proposal fails if this spare is promoted or dropped first", admit.SpareSerial)
	}
	if admit.Spare {
		r.Detail("joins as", "a spare")
		r.Effect("If a member fails, the spare will get its vote and a share of every key.")
	} else {
		conv.handoverEffect(r, "The new member will get a vote and a share of every key.")
	}
	r.Detail("valid for", "committee %d only", admit.Committee)
}

// namesakes returns a warning for each current, pending or recent member that an operator could mistake card for.
func (conv converter) namesakes(card *membership.Card) []string {
	var warnings []string
	for id, name := range conv.Names {
		if id != card.NodeID() && rpc.Skeleton(name) == rpc.Skeleton(card.Name) {
			warnings = append(warnings, fmt.Sprintf("The name %q looks like %q, which belongs to a DIFFERENT node.",
				card.Name, name))
		}
	}
	slices.Sort(warnings)
	return warnings
}

// handoverEffect sets the effect of a change that starts a new committee, and adds what that means for the funds.
func (conv converter) handoverEffect(r rpc.Reviewer, effect string) {
	if !conv.signingOnly {
		effect += " The treasury will pay a fee to move its funds to a new key, so give payers and pool software " +
			"new addresses."
	}
	r.Effect(effect)
}

func (conv converter) describeRemoval(r rpc.Reviewer, remove *pb.Proposal_RemoveMember) {
	r.Detail("removes", "%s", conv.nodeText(remove.Member))
	if remove.Slash {
		r.Detail("bond", "slashed for downtime")
	}
	r.Detail("must remain", "at least %d other members", remove.RemainingCount)
	r.Detail("valid for", "committee %d only", remove.Committee)
	// A spare or pending member has no shares to replace.
	if id, _ := rpc.MemberID(remove.Member); slices.Contains(conv.Staying, id) {
		conv.handoverEffect(r, "The remaining members will get new shares.")
	}
}

// nodeText returns the display name and peer ID of the node with the given resource name.
func (conv converter) nodeText(name string) string {
	id, _ := rpc.MemberID(name) // a malformed name is an unknown node
	peerID := strings.TrimPrefix(name, rpc.MemberCollection)
	return cmp.Or(conv.Names[id], "an unknown node") + ", " + rpc.Escape(peerID)
}

func (conv converter) describeRotation(r rpc.Reviewer, rotate *pb.Proposal_RotateShares, members *member.Preview) {
	r.Detail("valid for", "committee %d only", rotate.Committee)
	if conv.signingOnly {
		r.Title("rotate all key shares")
	} else {
		r.Title("rotate all key shares and generate a new treasury key")
	}
	conv.handoverEffect(r, "The current members will get new shares of every key.")

	if members == nil {
		return
	}
	if members.Err != nil {
		r.Warn(rpc.CouldNot("check that the rotation can complete", members.Err))
	}
	for _, id := range members.Absent {
		if slices.Contains(conv.Staying, id) { // a rotation waits for every member that stays (spec keys-12)
			r.Warn(conv.Ref(id).DisplayName + " isn't responding. Once approved, the rotation blocks new keys until " +
				"that member comes back or is replaced or removed.")
		}
	}
}

var suiteNames = map[pb.Suite]string{
	pb.Suite_SUITE_BITCOIN:      "Bitcoin (BIP 340)",
	pb.Suite_SUITE_ED25519:      "Ed25519",
	pb.Suite_SUITE_RISTRETTO255: "ristretto255",
	pb.Suite_SUITE_P256:         "P-256",
	pb.Suite_SUITE_SECP256K1:    "secp256k1 (RFC 9591)",
}

func (conv converter) describeNewKey(r rpc.Reviewer, key *pb.Proposal_CreateKey) {
	r.Literal("key", key.KeyId)
	r.Detail("suite", "%s", cmp.Or(suiteNames[key.Suite], key.Suite.String()))

	threshold := "a quorum"
	if key.Majority {
		threshold = "a simple majority"
	}
	if r.IsUndecided() { // an older proposal may have been decided by a committee of another size
		n := len(conv.Committee.Members)
		threshold += fmt.Sprintf(", currently %d of %d", keys.Options{Majority: key.Majority}.Threshold(n), n)
	}
	r.Detail("threshold", "%s", threshold)

	protection := "no"
	if key.DoubleSignProtection {
		protection = "yes"
	}
	r.Detail("double-sign protection", "%s", protection)
	r.Effect("The key will sign whatever enough members' validators approve.")
}

func describeRetirement(r rpc.Reviewer, retire *pb.Proposal_RetireKey) {
	id := strings.TrimPrefix(retire.Key, rpc.KeyCollection)
	r.Literal("key", id)
	if !strings.HasPrefix(id, keys.TreasuryPrefix) {
		r.Warn("Later committees won't be able to sign with this key. Move its funds first, and treat any later " +
			"payment to its addresses as lost. This can't be undone, and the key's name can't be used again.")
		return
	}
	r.Warn("Theft from this key will no longer pause spending. All older treasury keys will be retired too.",
		"Payments to these keys will still be recorded and swept, but will raise an alert. Give payers and "+
			"pool software a current address.",
		"Don't credit deposits to these keys: former members can take them back until they're swept.")
}

// addDetails completes the descriptions of proposals with whatever depends on other proposals or on the member's state.
// A query that fails becomes a warning, because proposals must stay readable even when the rest of the state isn't.
func (s *service) addDetails(ctx context.Context, conv converter, proposals ...*pb.Proposal) {
	readRivals := sync.OnceValues(func() (rivals, error) { return s.rivals(ctx) })
	readReport := sync.OnceValues(func() (member.Report, error) { return s.member.ReportWithoutProbe(ctx) })
	for _, p := range proposals {
		r := rpc.Reviewer{Proposal: p}
		switch {
		case !r.IsUndecided():
		case p.GetAdmitMember() != nil, p.GetCreateKey() != nil:
			warnOfRivals(r, readRivals)
		case p.GetUpgradeModule() != nil:
			checkUpgrade(r, readReport)
		}
	}
	s.funds.AddDetails(ctx, conv.Roster, proposals...)
}

// checkUpgrade says whether this binary can run the version that r's proposal upgrades to, and which members can't.
func checkUpgrade(r rpc.Reviewer, read func() (member.Report, error)) {
	report, err := read()
	if err != nil {
		r.Warn(rpc.CouldNot("check that it supports this version", err))
		return
	}

	upgrade := r.GetUpgradeModule()
	supports := func(v replica.VersionStatus) bool {
		return v.Name == upgrade.Module && int64(v.Newest) >= upgrade.Version
	}
	if slices.ContainsFunc(report.Log.Versions, supports) {
		r.Detail("your binary", "supports this version")
	} else {
		r.Warn("Your binary doesn't support this version.")
	}

	for _, v := range report.Log.Versions {
		if v.Name == upgrade.Module && int64(v.Version)+1 == upgrade.Version && len(v.Unready) > 0 {
			names := xslices.Map(v.Unready, func(id module.MemberID) string { return report.Directory.Names[id] })
			r.Warn("These members haven't announced support for this version, and will halt until they upgrade: " +
				strings.Join(names, ", ") + ".")
		}
	}
}

// rivals holds the open proposals that an operator could mistake for another admission or new key.
type rivals struct {
	admissions []openAdmission
	newKeys    []openKey
}

type openAdmission struct {
	archive.Proposal
	card     *membership.Card
	skeleton string // of the card's name
}

type openKey struct {
	archive.Proposal
	key *pb.Proposal_CreateKey
}

func (s *service) rivals(ctx context.Context) (rivals, error) {
	open, err := s.member.Proposals().ListOpen(ctx)
	if err != nil {
		return rivals{}, err
	}

	var out rivals
	for _, p := range open {
		switch p.Module {
		case membership.Name:
			if parsed, err := membership.ParseProposal(p.Body); err == nil && parsed.Admit != nil {
				admission := openAdmission{Proposal: p, card: parsed.Admit, skeleton: rpc.Skeleton(parsed.Admit.Name)}
				out.admissions = append(out.admissions, admission)
			}
		case keys.Name:
			if parsed, err := keys.ParseProposal(p.Body); err == nil && parsed.Action == keys.NewKey {
				out.newKeys = append(out.newKeys, openKey{p, newCreateKey(parsed)})
			}
		}
	}
	return out, nil
}

func warnOfRivals(r rpc.Reviewer, read func() (rivals, error)) {
	open, err := read()
	switch {
	case err != nil:
		r.Warn(rpc.CouldNot("check for similar proposals", err))
	case r.GetCreateKey() != nil:
		r.Warn(open.differentKeys(r.Proposal)...)
	default:
		r.Warn(open.similarNames(r.GetAdmitMember())...)
	}
}

// similarNames returns a warning for each open proposal that admits a different node with a similar name.
func (open rivals) similarNames(admit *pb.Proposal_AdmitMember) []string {
	own, err := membership.ParseCard(admit.Card)
	if err != nil {
		return nil // the review reports this as a problem
	}

	var lookAlikes rpc.LookAlikes
	skeleton := rpc.Skeleton(own.Name)
	for _, other := range open.admissions {
		if other.skeleton == skeleton && other.card.Identity != own.Identity {
			lookAlikes.Add(func() string {
				return fmt.Sprintf("Proposal %d admits a DIFFERENT node as %q, with fingerprint %s.",
					other.ID, other.card.Name, other.card.Fingerprint())
			})
		}
	}
	return lookAlikes.Warnings()
}

// differentKeys returns a warning for each open proposal that creates p's key with a different suite or options, and
// has votes from members that haven't voted for p.
func (open rivals) differentKeys(p *pb.Proposal) []string {
	own := p.GetCreateKey()
	agrees := func(n archive.Node) bool {
		return slices.ContainsFunc(p.YesVoters, func(m *pb.MemberRef) bool { return m.Name == rpc.MemberName(n.ID) })
	}

	var lookAlikes rpc.LookAlikes
	for _, other := range open.newKeys {
		if other.key.KeyId != own.KeyId || proto.Equal(other.key, own) {
			continue
		}
		voters := slices.DeleteFunc(slices.Clone(other.Yes), agrees)
		if len(voters) == 0 {
			continue
		}
		lookAlikes.Add(func() string {
			names := xslices.Map(voters, func(n archive.Node) string { return n.Name })
			return fmt.Sprintf("%s asked for a different suite or options in proposal %d (%s). "+
				"Those votes are counted separately. If this proposal can't pass without them, agree on the flags "+
				"and create the key again.", strings.Join(names, ", "), other.ID, other.Description)
		})
	}
	return lookAlikes.Warnings()
}
