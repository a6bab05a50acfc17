package metrics

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	pb "github.com/frostfed/frostfed/api/v1"
)

// descriptions lists every gauge defined in this file.
var descriptions []*prometheus.Desc

func gauge(name, help string, labels ...string) *prometheus.Desc {
	desc := prometheus.NewDesc("frostfed_"+name, help, labels, nil)
	descriptions = append(descriptions, desc)
	return desc
}

// The table in docs/operations/reference.md is generated from these help texts.
var (
	unready = gauge("unready", "1 if a /readyz check (daemon, log or chain) is failing.", "check")
	info    = gauge("info",
		"Always 1. The role is outsider (not admitted), pending (admitted), member, leaving or departed.",
		"version", "network", "role")
	waits = gauge("waits",
		"Number of things this node is waiting for, by reason (the API's Wait.Reason). Every reason has a "+
			"series.", "reason")
	used  = gauge("bound_used", "Current usage of a limited resource, by the API's Usage.Bound.", "bound")
	limit = gauge("bound_limit", "Maximum allowed usage of the resource.", "bound")

	health = gauge("health",
		"Always 1. The state is the status's summary: ok, degraded, critical, waiting or halted.", "state")
	diagnosis = gauge("diagnosis",
		"1 for each warning or problem in the status. The level is warning or problem, kind identifies "+
			"the cause, and text describes it.", "level", "kind", "text")

	committee = gauge("committee_number", "Current committee number.")
	size      = gauge("committee_members", "Number of members (n).")
	threshold = gauge("committee_threshold", "Number of members needed to decide and sign (t).")
	reachable = gauge("committee_reachable", "Number of reachable members, including this one.")
	memberUp  = gauge("member_up", "1 if the member is reachable, directly or through other members.", "member")
	outage    = gauge("member_bitcoin_node_outage",
		"1 if the member reports that its Bitcoin node is down or out of sync. Omitted for unreachable members.",
		"member")

	spares     = gauge("spares", "Number of spares on standby. Experimental.")
	spareReady = gauge("spare_ready", "1 if the spare is ready, as far as this node knows. Experimental.", "member")

	applied     = gauge("log_applied_entries", "Number of log entries this node has applied.")
	committed   = gauge("log_committed_entries", "Number of log entries this node knows are committed.")
	lastCommand = gauge("log_last_command_timestamp_seconds", "Unix time of this node's latest command in the log.")
	proposals   = gauge("open_proposals", "Number of open proposals, capped at 500, or fewer if they're large.")

	recoverySerial = gauge("recovery_serial", "Serial number of the recovery file, or 0 if there is none.")
	recoveryStale  = gauge("recovery_copy_stale", "1 if the recovery file's copy is stale or not configured.")

	lastBackup = gauge("last_backup_timestamp_seconds", "Unix time of the last backup, or 0 if none is recorded.")

	height     = gauge("chain_height", "Height of the latest block the federation has processed.")
	nodeHeight = gauge("chain_node_height", "Height of the local Bitcoin node's tip.")
	lag        = gauge("chain_lag_blocks", "Bitcoin node's tip minus the federation's. Negative if the node is behind.")
	feeRate    = gauge("fee_rate_sat_per_kvb", "Fee rate for new payments.")
	hold       = gauge("spending_held",
		"1 if spending is on hold: paused (by this node's operator), unrecognized_spend (possible theft) "+
			"or chain_behind (the Bitcoin node is unusable or out of sync with the federation).",
		"hold")
	paused   = gauge("paused_members", "Number of members paused by their operators.")
	treasury = gauge("treasury_sat",
		"Treasury funds, by state: spendable, immature (too few confirmations) or reserved (being spent "+
			"by a payment).", "state")
	queued  = gauge("queued_payouts_sat", "Value of accepted payouts that aren't in a transaction yet.")
	balance = gauge("balance_sat",
		"Total value of the account's UTXOs. The account is treasury, bonds or pool.", "account")
	payments   = gauge("unconfirmed_payments", "Number of payments neither confirmed nor conflicted, capped at 500.")
	paymentAge = gauge("unconfirmed_payment_age_blocks", "Age in blocks of the oldest unconfirmed payment.")

	reserve    = gauge("bonds_reserve_sat", "Balance of the bond fee reserve.")
	reserveLow = gauge("bonds_reserve_low", "1 if the fee reserve covers fewer than four renewals.")
	renewalDue = gauge("bonds_renewal_overdue_blocks", "Blocks since the bond renewal became due, or 0.")

	undecided    = gauge("pool_undecided_rewards", "Number of rewards not yet split among miners, capped at 500.")
	undecidedAge = gauge("pool_undecided_reward_age_blocks", "Age in blocks of the oldest undecided reward.")
	paydayDue    = gauge("pool_payday_overdue_blocks", "Blocks in which the next payday has been overdue, or 0.")
)

// label converts an enum value's name to a label value.
func label(value fmt.Stringer, prefix string) string {
	return strings.ToLower(strings.TrimPrefix(value.String(), prefix))
}

// A collector exports the latest sample as gauges.
type collector struct{ last *atomic.Pointer[sample] }

func (collector) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range descriptions {
		ch <- desc
	}
}

func (c collector) Collect(ch chan<- prometheus.Metric) {
	s := c.last.Load()
	failures := s.failures()
	for _, check := range checks {
		hasFailed := slices.ContainsFunc(failures, func(f failure) bool { return f.Check == check })
		setFlag(ch, unready, hasFailed, check)
	}

	if s.status != nil {
		s.collectStatus(ch)
		s.collectMembers(ch)
		s.collectSpares(ch)
	}
	if s.wallet != nil {
		s.collectWallet(ch)
	}
	if s.bonds != nil {
		set(ch, reserve, s.bonds.ReserveSat)
		setFlag(ch, reserveLow, s.bonds.ReserveLow)
		set(ch, renewalDue, s.blocksSince(s.bonds.RenewalHeight))
	}
	if s.pool != nil {
		var age int32
		for _, reward := range s.rewards.GetRewards() {
			age = max(age, s.blocksSince(reward.Height))
		}
		set(ch, undecided, len(s.rewards.GetRewards()))
		set(ch, undecidedAge, age)
		set(ch, paydayDue, s.pool.NextPayday.GetOverdueBlocks())
	}
}

func (s *sample) collectStatus(ch chan<- prometheus.Metric) {
	status := s.status
	set(ch, info, 1, status.LibraryVersion, status.Network, label(status.Role, "ROLE_"))
	set(ch, health, 1, label(status.Health, "HEALTH_"))
	for _, d := range status.Diagnoses {
		if d.Level != pb.Diagnosis_LEVEL_OK {
			set(ch, diagnosis, 1, label(d.Level, "LEVEL_"), d.Kind, sentence(d))
		}
	}

	counts := make(map[pb.Wait_Reason]int)
	for _, w := range status.Waits {
		counts[w.Reason]++
	}
	for number := range pb.Wait_Reason_name {
		if reason := pb.Wait_Reason(number); reason != pb.Wait_REASON_UNSPECIFIED {
			set(ch, waits, counts[reason], label(reason, "REASON_"))
		}
	}

	for _, u := range status.Usage {
		set(ch, used, u.Used, label(u.Bound, "BOUND_"))
		set(ch, limit, u.Limit, label(u.Bound, "BOUND_"))
	}

	set(ch, paused, len(status.Pauses))
	set(ch, recoverySerial, status.Recovery.GetSerial())
	setFlag(ch, recoveryStale, status.Recovery.GetCopyFailure() != "")
	set(ch, lastBackup, status.LastBackup.GetCreateTime().GetSeconds())
	set(ch, applied, status.Log.GetAppliedCount())
	set(ch, committed, status.Log.GetCommittedCount())
	set(ch, lastCommand, status.Log.GetLastCommandTime().GetSeconds())
	set(ch, proposals, len(s.proposals.GetProposals()))
}

func (s *sample) collectMembers(ch chan<- prometheus.Metric) {
	c := s.status.Committee
	set(ch, committee, c.GetNumber())
	set(ch, size, len(c.GetMembers()))
	set(ch, threshold, c.GetThreshold())
	set(ch, reachable, c.GetReachableCount())
	for _, m := range s.members.GetMembers() {
		// Display names are only unique within the committee.
		if slices.ContainsFunc(c.GetMembers(), func(ref *pb.MemberRef) bool { return ref.Name == m.Name }) {
			isUp := m.Reachability != pb.Member_REACHABILITY_SILENT &&
				m.Reachability != pb.Member_REACHABILITY_UNREACHABLE
			setFlag(ch, memberUp, isUp, m.DisplayName)
			if isUp && s.wallet != nil {
				setFlag(ch, outage, m.BitcoinNodeOutage != pb.Member_OUTAGE_UNSPECIFIED, m.DisplayName)
			}
		}
	}
}

func (s *sample) collectSpares(ch chan<- prometheus.Metric) {
	isOpen := s.bonds.GetClosingAddress() == "" // a closing federation has no spares (spec bonds-14)
	count := 0
	for _, m := range s.members.GetMembers() {
		if m.Spare && isOpen {
			count++
			setFlag(ch, spareReady, !m.SpareNotReady, m.DisplayName)
		}
	}
	set(ch, spares, count)
}

func (s *sample) collectWallet(ch chan<- prometheus.Metric) {
	set(ch, height, s.wallet.Height)
	if node := s.wallet.Node; node.GetFailure() == "" {
		set(ch, nodeHeight, node.GetHeight())
		set(ch, lag, node.GetHeight()-s.wallet.Height)
	}
	set(ch, feeRate, s.wallet.FeeRateSatPerKvb)
	for number := range pb.WalletStatus_Hold_name {
		if h := pb.WalletStatus_Hold(number); h > pb.WalletStatus_HOLD_NONE {
			setFlag(ch, hold, h == s.wallet.Hold, label(h, "HOLD_"))
		}
	}

	set(ch, treasury, s.balance.GetSpendableSat(), "spendable")
	set(ch, treasury, s.balance.GetImmatureSat(), "immature")
	set(ch, treasury, s.balance.GetReservedSat(), "reserved")
	set(ch, queued, s.balance.GetQueuedSat())
	for _, account := range s.balance.GetAccounts() {
		set(ch, balance, account.ValueSat, account.Account)
	}

	var age int32
	unconfirmed := 0
	for _, payment := range s.payments.GetPayments() {
		if payment.Height > 0 { // a canceled payment is listed until its result is final
			continue
		}
		unconfirmed++
		if len(payment.Attempts) > 0 {
			age = max(age, s.blocksSince(payment.Attempts[0].StartHeight))
		}
	}
	set(ch, payments, unconfirmed)
	set(ch, paymentAge, age)
}

// blocksSince returns the number of blocks since height, or 0 if height is in the future or unset (0).
func (s *sample) blocksSince(height int32) int32 {
	if height == 0 {
		return 0
	}
	return max(0, s.wallet.GetHeight()-height)
}

func set[N int | int32 | int64](ch chan<- prometheus.Metric, desc *prometheus.Desc, value N, labels ...string) {
	ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(value), labels...)
}

func setFlag(ch chan<- prometheus.Metric, desc *prometheus.Desc, isSet bool, labels ...string) {
	value := 0
	if isSet {
		value = 1
	}
	set(ch, desc, value, labels...)
}
