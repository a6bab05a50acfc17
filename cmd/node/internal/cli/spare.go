package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	pb "github.com/frostfed/frostfed/api/v1"
)

// RoleText formats a node's role, distinguishing spares from other pending members.
func RoleText(m *pb.Member) string {
	switch {
	case m.SpareNotReady:
		return "spare, not ready"
	case m.Spare:
		return "spare"
	}
	return EnumText(m.Role, "ROLE_")
}

// A PolicyRow describes one of a spare's settings.
type PolicyRow struct {
	Name, Text  string
	NoValidator bool // the row describes a validator that isn't configured
}

// SparePolicy returns rows describing a spare's validator and spending limits, or nil if spare is nil. These settings
// aren't used until the spare joins the committee, so a mistake would otherwise go unnoticed until then.
func SparePolicy(ctx context.Context, c MemberClient, spare *pb.Spare) ([]PolicyRow, error) {
	if spare == nil {
		return nil, nil
	}
	rows := []PolicyRow{validatorRow("validator", spare.ValidatesSigning, "signing requests")}

	limits, err := c.GetLimits(ctx, new(pb.GetLimitsRequest))
	if HasReason(err, pb.ErrorInfo_REASON_NOT_IN_CHARTER) {
		return rows, nil
	}
	if err != nil {
		return nil, err
	}
	rows = append(rows, validatorRow("spend validator", spare.ValidatesSpends, "payouts"))
	return append(rows, PolicyRow{Name: "spend limits", Text: limitsText(limits)}), nil
}

func validatorRow(name string, isSet bool, subject string) PolicyRow {
	if isSet {
		return PolicyRow{Name: name, Text: "set; after promotion, it will check all " + subject}
	}
	text := "NONE; after promotion, " + subject + " won't be approved automatically"
	return PolicyRow{Name: name, Text: text, NoValidator: true}
}

func limitsText(limits *pb.Limits) string {
	var parts []string
	add := func(sat int64, scope string) {
		if sat > 0 {
			parts = append(parts, Amount(sat)+" "+scope)
		}
	}
	add(limits.PayeeSat, "per address")
	add(limits.SpendSat, "per spend")
	add(limits.DailySat, "per 144 blocks")
	if count := len(limits.AllowedAddresses); count > 0 {
		parts = append(parts, fmt.Sprintf("allowed addresses: %d", count))
	}
	if count := len(limits.ColdAddresses); count > 0 {
		parts = append(parts, fmt.Sprintf("exempt cold addresses: %d", count))
	}
	return cmp.Or(strings.Join(parts, "; "), "none")
}
