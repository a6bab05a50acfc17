package access

import (
	"net/http"
	"net/url"
	"path"
	"slices"

	pb "github.com/frostfed/frostfed/api/v1"
	"github.com/frostfed/frostfed/api/v1/frostfedv1connect"
	"github.com/frostfed/frostfed/internal/base/visible"
)

// Access levels, in ascending order. A caller may make any call that requires its level or a lower one.
const (
	anonymous = pb.AccessLevel_ACCESS_LEVEL_UNSPECIFIED // no token required
	read      = pb.AccessLevel_ACCESS_LEVEL_READ
	propose   = pb.AccessLevel_ACCESS_LEVEL_PROPOSE
	approve   = pb.AccessLevel_ACCESS_LEVEL_APPROVE
	admin     = pb.AccessLevel_ACCESS_LEVEL_ADMIN

	// operatorOnly allows creating credentials. Only the operator's socket has this level, so a credential can't
	// survive revocation by creating another one.
	operatorOnly = admin + 1
)

// gRPC reflection methods, which tools such as grpcurl use to discover the API.
const (
	reflectionV1      = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
	reflectionV1Alpha = "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo"
)

// isDuplex reports whether a call is a bidirectional stream. Only reflection is, and it requires HTTP/2.
func isDuplex(r *http.Request) bool {
	return r.ProtoMajor == 2 && (r.URL.Path == reflectionV1 || r.URL.Path == reflectionV1Alpha)
}

// accessByMethod is the single source of truth for each method's required access level. An unlisted method requires
// admin, and causes a test failure. Every method that casts this member's vote requires at least approve. See
// guard.restrict for the rules that depend on request contents.
var accessByMethod = map[string]pb.AccessLevel{
	frostfedv1connect.AdminServiceRedeemSessionProcedure: anonymous,

	frostfedv1connect.AdminServiceEndSessionProcedure: read, // only affects the caller

	reflectionV1:      read,
	reflectionV1Alpha: read,

	frostfedv1connect.MemberServiceCheckHealthProcedure:           read,
	frostfedv1connect.MemberServiceGetEvidenceProcedure:           read,
	frostfedv1connect.MemberServiceGetInvitationProcedure:         read,
	frostfedv1connect.MemberServiceGetKeyProcedure:                read,
	frostfedv1connect.MemberServiceGetMemberProcedure:             read,
	frostfedv1connect.MemberServiceGetProposalProcedure:           read,
	frostfedv1connect.MemberServiceGetSigningRequestProcedure:     read,
	frostfedv1connect.MemberServiceGetStatusProcedure:             read,
	frostfedv1connect.MemberServiceListAddressesProcedure:         read,
	frostfedv1connect.MemberServiceListCommitteesProcedure:        read,
	frostfedv1connect.MemberServiceListEvidenceProcedure:          read,
	frostfedv1connect.MemberServiceListKeysProcedure:              read,
	frostfedv1connect.MemberServiceListMembersProcedure:           read,
	frostfedv1connect.MemberServiceListProposalsProcedure:         read,
	frostfedv1connect.MemberServiceListSigningRequestsProcedure:   read,
	frostfedv1connect.MemberServiceStreamEventsProcedure:          read,
	frostfedv1connect.MemberServiceWaitProposalProcedure:          read,
	frostfedv1connect.MemberServiceWaitSigningRequestProcedure:    read,
	frostfedv1connect.FundsServiceGetBalanceProcedure:             read,
	frostfedv1connect.FundsServiceGetBondStatusProcedure:          read,
	frostfedv1connect.FundsServiceGetExitDataProcedure:            read,
	frostfedv1connect.FundsServiceGetLimitsProcedure:              read,
	frostfedv1connect.FundsServiceGetMinerProcedure:               read,
	frostfedv1connect.FundsServiceGetPaymentProcedure:             read,
	frostfedv1connect.FundsServiceGetPayoutProcedure:              read,
	frostfedv1connect.FundsServiceGetPoolProcedure:                read,
	frostfedv1connect.FundsServiceGetBondTransactionProcedure:     read,
	frostfedv1connect.FundsServiceGetWalletStatusProcedure:        read,
	frostfedv1connect.FundsServiceListBondsProcedure:              read,
	frostfedv1connect.FundsServiceListLedgerEntriesProcedure:      read,
	frostfedv1connect.FundsServiceListPaymentsProcedure:           read,
	frostfedv1connect.FundsServiceListPayoutsProcedure:            read,
	frostfedv1connect.FundsServiceListPoolUtxosProcedure:          read,
	frostfedv1connect.FundsServiceListReceivingAddressesProcedure: read,
	frostfedv1connect.FundsServiceListRewardsProcedure:            read,
	frostfedv1connect.FundsServiceListBalanceTableRowsProcedure:   read,
	frostfedv1connect.FundsServiceListBondTransactionsProcedure:   read,
	frostfedv1connect.FundsServiceListUtxosProcedure:              read,
	frostfedv1connect.FundsServiceParsePayoutListProcedure:        read,
	frostfedv1connect.FundsServicePollDepositsProcedure:           read,
	frostfedv1connect.FundsServiceStreamLedgerProcedure:           read,
	frostfedv1connect.FundsServiceWaitPayoutProcedure:             read,

	frostfedv1connect.MemberServiceCancelSigningRequestProcedure: propose,
	frostfedv1connect.MemberServiceCreateProposalProcedure:       propose,
	// This member's validator is consulted like everyone else's.
	frostfedv1connect.MemberServiceCreateSigningRequestProcedure:  propose,
	frostfedv1connect.MemberServiceWithdrawProposalProcedure:      propose,
	frostfedv1connect.FundsServiceCheckPayoutProcedure:            propose, // a large order keeps the member busy
	frostfedv1connect.FundsServiceCreateReceivingAddressProcedure: propose,

	frostfedv1connect.MemberServiceApproveProcedure:        approve, // most changes need admin; see guard.checkVote
	frostfedv1connect.MemberServicePauseProcedure:          approve,
	frostfedv1connect.MemberServiceRejectProposalProcedure: approve,

	frostfedv1connect.MemberServiceAnswerSigningRequestProcedure:  approve,
	frostfedv1connect.MemberServiceStreamSigningRequestsProcedure: approve,

	frostfedv1connect.AdminServiceListTokensProcedure:   admin,
	frostfedv1connect.AdminServiceReloadProcedure:       admin,
	frostfedv1connect.AdminServiceRevokeTokenProcedure:  admin,
	frostfedv1connect.AdminServiceStopProcedure:         admin,
	frostfedv1connect.MemberServiceLeaveProcedure:       admin,
	frostfedv1connect.MemberServiceForceVotingProcedure: admin,
	// With a lower level, a stolen token could end the pause that was meant to stop it.
	frostfedv1connect.MemberServiceResumeProcedure: admin,

	frostfedv1connect.FundsServiceCorrectRewardProcedure:      admin, // a vote on who owns a reward
	frostfedv1connect.FundsServiceWithdrawCorrectionProcedure: admin, // the member votes for its own table again

	frostfedv1connect.AdminServiceCreateSessionProcedure: operatorOnly,
	frostfedv1connect.AdminServiceCreateTokenProcedure:   operatorOnly,
}

// requiredAccess returns the access level that a method requires.
func requiredAccess(procedure string) pb.AccessLevel {
	if need, isListed := accessByMethod[procedure]; isListed {
		return need
	}
	return admin
}

// signingMethods lists the only methods above the read level that a key-restricted token may call. signing.go limits
// each of them to the token's keys.
var signingMethods = []string{
	frostfedv1connect.MemberServiceAnswerSigningRequestProcedure,
	frostfedv1connect.MemberServiceCancelSigningRequestProcedure,
	frostfedv1connect.MemberServiceCreateSigningRequestProcedure,
	frostfedv1connect.MemberServiceStreamSigningRequestsProcedure,
}

// checkMethod returns an error if the caller isn't allowed to call a method at all, regardless of the request's
// contents.
func (g *grant) checkMethod(procedure string) error {
	need := requiredAccess(procedure)
	if g.AccessLevel < need {
		return errAccess(visible.Clip(path.Base(procedure), maxSubject), need)
	}
	if len(g.SigningKeys) > 0 && need > read && !slices.Contains(signingMethods, procedure) {
		return refuse(insufficientAccess, "use a token that isn't restricted to keys",
			"a key-restricted token can only be used for signing requests")
	}
	return nil
}

// Maximum request body sizes in bytes. They don't apply to the operator's socket.
const (
	anonymousBody    = 1 << 10  // fits a session secret
	smallBody        = 16 << 10 // for requests without a file or a list
	noteBody         = 1 << 20  // lets a pause or refusal succeed even if a whole log was pasted as its reason
	orderBody        = 2 << 20  // fits the largest payout order, even as JSON
	signingBody      = 3 << 20  // fits a 2 MiB PSBT, even as JSON; the largest ones need the operator's socket
	balanceTableBody = 8 << 20  // fits a balance table of 50,000 miners; larger ones need the operator's socket
)

// largeBodies lists the methods that need more than smallBody.
var largeBodies = map[string]int64{
	frostfedv1connect.MemberServiceAnswerSigningRequestProcedure: noteBody,
	frostfedv1connect.MemberServiceApproveProcedure:              orderBody,
	frostfedv1connect.MemberServiceCreateProposalProcedure:       orderBody,
	frostfedv1connect.MemberServiceCreateSigningRequestProcedure: signingBody,
	frostfedv1connect.MemberServicePauseProcedure:                noteBody,
	frostfedv1connect.FundsServiceCheckPayoutProcedure:           orderBody,
	frostfedv1connect.FundsServiceCorrectRewardProcedure:         balanceTableBody,
	frostfedv1connect.FundsServiceParsePayoutListProcedure:       orderBody,
}

// maxBody returns how many bytes of a request body to read, or 0 if the caller isn't allowed to make the call.
func maxBody(access pb.AccessLevel, procedure string) int64 {
	need, isListed := accessByMethod[procedure]
	if !isListed || access < need {
		return 0
	}
	if need == anonymous {
		return anonymousBody
	}
	return max(smallBody, largeBodies[procedure])
}

// isCompressed reports whether a request is compressed, which would let it expand beyond maxBody.
func isCompressed(header http.Header, query url.Values) bool {
	encodings := []string{
		header.Get("Content-Encoding"),
		header.Get("Connect-Content-Encoding"),
		header.Get("Grpc-Encoding"),
		query.Get("compression"),
	}
	return slices.ContainsFunc(encodings, func(name string) bool { return name != "" && name != "identity" })
}
