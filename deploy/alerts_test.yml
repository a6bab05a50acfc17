# promtool test rules deploy/alerts_test.yml
# Each test has series that must fire, and similar series that must not.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="frostfed", instance="a"}', values: '0x20'}
      - {series: 'up{job="frostfed", instance="b"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 6m
        alertname: FrostfedDown
        exp_alerts:
          - exp_labels: {severity: critical, job: frostfed, instance: a}
            exp_annotations: {summary: 'a is not responding'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_unready{instance="a", check="log"}', values: '1x20'}
      - {series: 'frostfed_unready{instance="a", check="chain"}', values: '1x5 0x15'}
    alert_rule_test:
      - eval_time: 15m
        alertname: FrostfedNotReady
        exp_alerts:
          - exp_labels: {severity: critical, check: log, instance: a}
            exp_annotations: {summary: 'a is not ready: log'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_member_up{instance="a", member="c"}', values: '0x90'}
      - {series: 'frostfed_member_up{instance="a", member="d"}', values: '1x90'}
    alert_rule_test:
      - eval_time: 70m
        alertname: FrostfedMemberAway
        exp_alerts:
          - exp_labels: {severity: warning, member: c, instance: a}
            exp_annotations: {summary: 'c has been unreachable from a for an hour'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_member_bitcoin_node_outage{instance="a", member="b"}', values: '0x90'}
      - {series: 'frostfed_member_bitcoin_node_outage{instance="a", member="c"}', values: '1x90'}
      - {series: 'frostfed_member_bitcoin_node_outage{instance="a", member="d"}', values: '1x50 0x40'}
    alert_rule_test:
      - eval_time: 70m
        alertname: FrostfedMemberBitcoinNode
        exp_alerts:
          - exp_labels: {severity: warning, member: c, instance: a}
            exp_annotations: {summary: "a reports that c's Bitcoin node has been down or out of sync for an hour"}
  - interval: 1m
    input_series:
      - {series: 'frostfed_diagnosis{instance="a", level="problem", text="earlier"}', values: '1x11 stale'}
      - {series: 'frostfed_diagnosis{instance="a", level="problem", text="cause: action"}', values: '_x12 1x8'}
      - {series: 'frostfed_diagnosis{instance="b", level="problem", text="brief"}', values: '_x12 1x8'}
      - {series: 'frostfed_diagnosis{instance="a", level="warning", text="other"}', values: '1x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: FrostfedMustAct
        exp_alerts:
          - exp_labels: {severity: critical, level: problem, text: 'cause: action', instance: a}
            exp_annotations: {summary: 'a: cause: action'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_events_total{instance="a", type="evidence_saved"}', values: '0x10 1x100'}
      - {series: 'frostfed_events_total{instance="a", type="blocks_read"}', values: '0+1x100'}
      - {series: 'frostfed_events_total{instance="a", type="retired_key_used"}', values: '0x10 1x100'}
    alert_rule_test:
      - eval_time: 20m
        alertname: FrostfedRetiredKeyUsed
        exp_alerts:
          - exp_labels: {severity: warning, type: retired_key_used, instance: a}
            exp_annotations: {summary: 'a detected a payment to or theft from a retired key'}
      - eval_time: 20m
        alertname: FrostfedFault
        exp_alerts:
          - exp_labels: {severity: critical, type: evidence_saved, instance: a}
            exp_annotations: {summary: 'a detected a fault: evidence_saved'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_bound_used{instance="a", bound="keys"}', values: '60x30'}
      - {series: 'frostfed_bound_limit{instance="a", bound="keys"}', values: '64x30'}
      - {series: 'frostfed_bound_used{instance="a", bound="open_proposals"}', values: '60x30'}
      - {series: 'frostfed_bound_limit{instance="a", bound="open_proposals"}', values: '1024x30'}
    alert_rule_test:
      - eval_time: 20m
        alertname: FrostfedNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, bound: keys, instance: a}
            exp_annotations: {summary: 'a has used over 80% of a limit: keys'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_spending_held{instance="a", hold="unrecognized_spend"}', values: '0x5 1x10'}
      - {series: 'frostfed_spending_held{instance="b", hold="paused"}', values: '1x15'}
    alert_rule_test:
      - eval_time: 10m
        alertname: FrostfedUnrecognizedSpend
        exp_alerts:
          - exp_labels: {severity: critical, hold: unrecognized_spend, instance: a}
            exp_annotations:
              summary: 'a detected a spend that the members do not recognize'
              description: "Assume the key is stolen. Immediately follow 'FrostfedUnrecognizedSpend' in docs/operations/monitoring.md"
  - interval: 1m
    input_series:
      - {series: 'frostfed_chain_height{instance="a"}', values: '7x300'}
      - {series: 'frostfed_chain_height{instance="b"}', values: '7+1x300'}
    alert_rule_test:
      - eval_time: 4h
        alertname: FrostfedNoBlocks
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: 'a has not processed a block in three hours'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_chain_lag_blocks{instance="a"}', values: '-5x60'}
      - {series: 'frostfed_chain_lag_blocks{instance="b"}', values: '1x60'}
    alert_rule_test:
      - eval_time: 40m
        alertname: FrostfedChainLag
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'The Bitcoin node for a and the federation are 5 blocks apart'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_unconfirmed_payment_age_blocks{instance="a"}', values: '37x5'}
      - {series: 'frostfed_unconfirmed_payment_age_blocks{instance="b"}', values: '36x5'}
    alert_rule_test:
      - eval_time: 2m
        alertname: FrostfedPaymentStuck
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'A payment on a has been unconfirmed for 37 blocks'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_queued_payouts_sat{instance="a"}', values: '9x90'}
      - {series: 'frostfed_treasury_sat{instance="a", state="spendable"}', values: '5x90'}
      - {series: 'frostfed_queued_payouts_sat{instance="b"}', values: '9x90'}
      - {series: 'frostfed_treasury_sat{instance="b", state="spendable"}', values: '5x90'}
      - {series: 'frostfed_treasury_sat{instance="b", state="immature"}', values: '5x90'}
    alert_rule_test:
      - eval_time: 70m
        alertname: FrostfedPayoutsNotCovered
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'Queued payouts on a exceed the treasury balance'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_recovery_copy_stale{instance="a"}', values: '1x20'}
      - {series: 'frostfed_recovery_copy_stale{instance="b"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 15m
        alertname: FrostfedRecoveryCopyStale
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: 'a does not have an up-to-date copy of its recovery file'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_diagnosis{instance="a", kind="no_backup"}', values: '1x90'}
      - {series: 'frostfed_diagnosis{instance="b", kind="no_backup"}', values: '1x30 stale'}
    alert_rule_test:
      - eval_time: 70m
        alertname: FrostfedNoBackup
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'a holds keys but has no recorded backup'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_bonds_reserve_low{instance="a"}', values: '1x90'}
      - {series: 'frostfed_bonds_reserve_low{instance="b"}', values: '0x90'}
    alert_rule_test:
      - eval_time: 70m
        alertname: FrostfedBondReserveLow
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'The bond fee reserve on a is low'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_bonds_renewal_overdue_blocks{instance="a"}', values: '145x5'}
      - {series: 'frostfed_bonds_renewal_overdue_blocks{instance="b"}', values: '7x5'}
    alert_rule_test:
      - eval_time: 2m
        alertname: FrostfedBondRenewalOverdue
        exp_alerts:
          - exp_labels: {severity: critical, instance: a}
            exp_annotations: {summary: 'Bond renewal on a is 145 blocks overdue'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_waits{instance="a", reason="transaction_rejected"}', values: '0 1'}
      - {series: 'frostfed_waits{instance="b", reason="unconfirmed"}', values: '1 1'}
    alert_rule_test:
      - eval_time: 1m
        alertname: FrostfedTransactionRejected
        exp_alerts:
          - exp_labels: {severity: warning, reason: transaction_rejected, instance: a}
            exp_annotations: {summary: "The Bitcoin node for a rejected a payment, and waiting is unlikely to help"}
  - interval: 1m
    input_series:
      - {series: 'frostfed_waits{instance="a", reason="broadcast_unanswered"}', values: '0 1'}
      - {series: 'frostfed_waits{instance="b", reason="unconfirmed"}', values: '1 1'}
    alert_rule_test:
      - eval_time: 1m
        alertname: FrostfedBroadcastUnanswered
        exp_alerts:
          - exp_labels: {severity: warning, reason: broadcast_unanswered, instance: a}
            exp_annotations: {summary: "The Bitcoin node for a has not answered a payment's broadcast"}
  - interval: 1m
    input_series:
      - {series: 'frostfed_waits{instance="a", reason="signer_limit"}', values: '1x30'}
      - {series: 'frostfed_waits{instance="b", reason="signer_limit"}', values: '0x20 1x10'}
    alert_rule_test:
      - eval_time: 25m
        alertname: FrostfedSigningLimit
        exp_alerts:
          - exp_labels: {severity: warning, reason: signer_limit, instance: a}
            exp_annotations: {summary: 'a is short of disk space or quota for signing requests'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_waits{instance="a", reason="payday_limit"}', values: '1x200'}
      - {series: 'frostfed_waits{instance="a", reason="payday"}', values: '1x200'}
    alert_rule_test:
      - eval_time: 190m
        alertname: FrostfedPolicyHoldsPayments
        exp_alerts:
          - exp_labels: {severity: warning, reason: payday_limit, instance: a}
            exp_annotations: {summary: 'A policy is holding up payments on a: payday_limit'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_waits{instance="a", reason="changes_held"}', values: '1x90'}
      - {series: 'frostfed_waits{instance="b", reason="changes_held"}', values: '0x60 1x30'}
    alert_rule_test:
      - eval_time: 70m
        alertname: FrostfedChangesHeld
        exp_alerts:
          - exp_labels: {severity: warning, reason: changes_held, instance: a}
            exp_annotations: {summary: 'An automatic membership change is on hold on a because the funds cannot be moved'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_pool_undecided_reward_age_blocks{instance="a"}', values: '73x5'}
      - {series: 'frostfed_pool_undecided_reward_age_blocks{instance="b"}', values: '3x5'}
    alert_rule_test:
      - eval_time: 2m
        alertname: FrostfedRewardUndecided
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'A pool reward on a has been without a balance table for 73 blocks'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_diagnosis{instance="a", kind="token_expiry"}', values: '1x5'}
      - {series: 'frostfed_diagnosis{instance="b", kind="recovery_copy"}', values: '1x5'}
    alert_rule_test:
      - eval_time: 2m
        alertname: FrostfedTokenExpires
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'An API token on a expires within 14 days'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_waits{instance="a", reason="fallback_payouts"}', values: '1x90'}
      - {series: 'frostfed_waits{instance="a", reason="immature"}', values: '1x90'}
    alert_rule_test:
      - eval_time: 70m
        alertname: FrostfedNoFallbackPayout
        exp_alerts:
          - exp_labels: {severity: warning, reason: fallback_payouts, instance: a}
            exp_annotations: {summary: 'Fallback payouts are delayed on a: fallback_payouts'}
  - interval: 1m
    input_series:
      - {series: 'frostfed_signing_requests_total{instance="a", key="rare", outcome="expired"}', values: '0x10 1x30'}
      - {series: 'frostfed_signing_requests_total{instance="a", key="busy", outcome="signed"}', values: '0+99x40'}
      - {series: 'frostfed_signing_requests_total{instance="a", key="busy", outcome="refused"}', values: '0+1x40'}
      - {series: 'frostfed_signing_requests_total{instance="a", key="once", outcome="reference_conflict"}', values: '0+1x40'}
      - {series: 'frostfed_signing_requests_total{instance="a", key="idle", outcome="failed"}', values: '0x40'}
    alert_rule_test:
      - eval_time: 15m
        alertname: FrostfedSigningFails
        exp_alerts:
          - exp_labels: {severity: warning, key: rare, instance: a}
            exp_annotations: {summary: 'Over 10% of signing requests on a for key rare are failing'}
      - eval_time: 30m
        alertname: FrostfedSigningFails
  - interval: 1m
    input_series:
      - {series: 'frostfed_spare_ready{instance="a", member="erin"}', values: '0x200'}
      - {series: 'frostfed_spare_ready{instance="a", member="frank"}', values: '0x120 1x80'}
      - {series: 'frostfed_spares{instance="a"}', values: '3x10 2x190'}
      - {series: 'frostfed_spares{instance="b"}', values: '1x10 0x190'}
      - {series: 'frostfed_events_total{instance="a", type="spare_dropped"}', values: '0x10 1x190'}
      - {series: 'frostfed_events_total{instance="b", type="spare_seated"}', values: '0x10 1x190'}
      - {series: 'frostfed_events_total{instance="a", type="spare_seated"}', values: '0x10 1x190'}
      - {series: 'frostfed_diagnosis{instance="b", kind="exposed_keys", text="keys are exposed"}', values: '1x200'}
    alert_rule_test:
      - eval_time: 190m
        alertname: FrostfedSpareNotReady
        exp_alerts:
          - exp_labels: {severity: warning, member: erin, instance: a}
            exp_annotations: {summary: 'a reports that spare erin is not ready for promotion'}
      - eval_time: 20m
        alertname: FrostfedSpareDropped
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'a reports that a spare was dropped (2 left)'}
      - eval_time: 20m
        alertname: FrostfedSpareSeated
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations:
              summary: 'b reports that a spare joined the committee (0 left). Also, keys are exposed'
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'a reports that a spare joined the committee (2 left).'}
  # Events before the first scrape: a was down for two hours, b restarted and reached its old count, and c's are old.
  - interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="a"}', values: '0x10 _x120 7800x60'}
      - {series: 'process_start_time_seconds{instance="b"}', values: '0x130 7800x60'}
      - {series: 'process_start_time_seconds{instance="c"}', values: '0x190'}
      - {series: 'frostfed_spares{instance="a"}', values: '2x190'}
      - {series: 'frostfed_events_total{instance="a", type="problem"}', values: '0x10 _x120 1x60'}
      - {series: 'frostfed_events_total{instance="a", type="retired_key_used"}', values: '0x10 _x120 1x60'}
      - {series: 'frostfed_events_total{instance="a", type="spare_dropped"}', values: '0x10 _x120 1x60'}
      - {series: 'frostfed_events_total{instance="a", type="spare_seated"}', values: '0x10 _x120 1x60'}
      - {series: 'frostfed_spares{instance="b"}', values: '2x190'}
      - {series: 'frostfed_events_total{instance="b", type="problem"}', values: '1x190'}
      - {series: 'frostfed_events_total{instance="b", type="retired_key_used"}', values: '1x190'}
      - {series: 'frostfed_events_total{instance="b", type="spare_dropped"}', values: '1x190'}
      - {series: 'frostfed_events_total{instance="b", type="spare_seated"}', values: '1x190'}
      - {series: 'frostfed_events_total{instance="c", type="problem"}', values: '1x190'}
      - {series: 'frostfed_events_total{instance="c", type="retired_key_used"}', values: '1x190'}
      - {series: 'frostfed_events_total{instance="c", type="spare_dropped"}', values: '1x190'}
      - {series: 'frostfed_events_total{instance="c", type="spare_seated"}', values: '1x190'}
    alert_rule_test:
      - eval_time: 150m
        alertname: FrostfedFault
        exp_alerts:
          - exp_labels: {severity: critical, type: problem, instance: a}
            exp_annotations: {summary: 'a detected a fault: problem'}
          - exp_labels: {severity: critical, type: problem, instance: b}
            exp_annotations: {summary: 'b detected a fault: problem'}
      - eval_time: 150m
        alertname: FrostfedRetiredKeyUsed
        exp_alerts:
          - exp_labels: {severity: warning, type: retired_key_used, instance: a}
            exp_annotations: {summary: 'a detected a payment to or theft from a retired key'}
          - exp_labels: {severity: warning, type: retired_key_used, instance: b}
            exp_annotations: {summary: 'b detected a payment to or theft from a retired key'}
      - eval_time: 150m
        alertname: FrostfedSpareDropped
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'a reports that a spare was dropped (2 left)'}
          - exp_labels: {severity: warning, instance: b}
            exp_annotations: {summary: 'b reports that a spare was dropped (2 left)'}
      - eval_time: 150m
        alertname: FrostfedSpareSeated
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations: {summary: 'a reports that a spare joined the committee (2 left).'}
          - exp_labels: {severity: warning, instance: b}
            exp_annotations: {summary: 'b reports that a spare joined the committee (2 left).'}
  # Scrapes fail as the windows begin, at minutes 60 and 1440. a's events are old, and b's happen during the failures.
  - interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{instance="a"}', values: '0x59 stale 1x1378 stale 0x60'}
      - {series: 'process_start_time_seconds{instance="b"}', values: '0x59 stale 0x1378 stale 0x60'}
      - {series: 'frostfed_spares{instance="a"}', values: '2x1500'}
      - {series: 'frostfed_spares{instance="b"}', values: '2x1500'}
      - {series: 'frostfed_events_total{instance="a", type="problem"}', values: '1x59 stale 1x1378 stale 1x60'}
      - {series: 'frostfed_events_total{instance="a", type="retired_key_used"}', values: '1x59 stale 1x1378 stale 1x60'}
      - {series: 'frostfed_events_total{instance="a", type="spare_dropped"}', values: '1x59 stale 1x1378 stale 1x60'}
      - {series: 'frostfed_events_total{instance="a", type="spare_seated"}', values: '1x59 stale 1x1378 stale 1x60'}
      - {series: 'frostfed_events_total{instance="b", type="problem"}', values: '1x59 stale 1x1378 stale 2x60'}
      - {series: 'frostfed_events_total{instance="b", type="retired_key_used"}', values: '1x59 stale 1x1378 stale 2x60'}
      - {series: 'frostfed_events_total{instance="b", type="spare_dropped"}', values: '1x59 stale 2x1378 stale 2x60'}
      - {series: 'frostfed_events_total{instance="b", type="spare_seated"}', values: '1x59 stale 2x1378 stale 2x60'}
    alert_rule_test:
      - eval_time: 1500m
        alertname: FrostfedFault
        exp_alerts:
          - exp_labels: {severity: critical, type: problem, instance: b}
            exp_annotations: {summary: 'b detected a fault: problem'}
      - eval_time: 1500m
        alertname: FrostfedRetiredKeyUsed
        exp_alerts:
          - exp_labels: {severity: warning, type: retired_key_used, instance: b}
            exp_annotations: {summary: 'b detected a payment to or theft from a retired key'}
      - eval_time: 1500m
        alertname: FrostfedSpareDropped
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations: {summary: 'b reports that a spare was dropped (2 left)'}
      - eval_time: 1500m
        alertname: FrostfedSpareSeated
        exp_alerts:
          - exp_labels: {severity: warning, instance: b}
            exp_annotations: {summary: 'b reports that a spare joined the committee (2 left).'}
