# Situations, and which alerts they raise: promtool test rules deploy/alerts.test.yml
rule_files: [alerts.yml, kubernetes/alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - series: 'up{job="paxbank", instance="a"}'
        values: "1 1 0x10"
      - series: 'paxbank_may_be_off{job="paxbank", instance="a"}'
        values: "0 0"
      # A site without a vote that is switched off raises no alert.
      - series: 'up{job="paxbank", instance="shop"}'
        values: "1 1 0x10"
      - series: 'paxbank_may_be_off{job="paxbank", instance="shop"}'
        values: "1 1 stale"
      - series: 'paxbank_state{state="ready", instance="b"}'
        values: "1 0x10"
      - series: 'paxbank_state{state="ready", instance="d"}'
        values: "1 0x10"
      - series: 'paxbank_reason{reason="this node cannot write to its store", instance="d"}'
        values: "_ 1x10"
      - series: 'paxbank_reason{reason="this node cannot write to its store (a replica is missing or hangs)", instance="e"}'
        values: "_ 1x10"
      - series: 'paxbank_disk_free_bytes{path="/var/lib/paxbank", instance="b"}'
        values: "2000000000 900000000x10"
      - series: 'paxbank_unsettled_entries{instance="b"}'
        values: "12x20"
      - series: 'paxbank_height{instance="b"}'
        values: "7x20"
      - series: 'paxbank_unsettled_entries{instance="c"}'
        values: "12x20"
      - series: 'paxbank_height{instance="c"}'
        values: "7+1x20"
      - series: 'paxbank_certificate_end_seconds{instance="b"}'
        values: "86400x20"
      - series: 'paxbank_float_owed_amount{float="float@B", instance="b"}'
        values: "700x70"
      - series: 'paxbank_float_overdrawn_amount{float="float@B", instance="b"}'
        values: "699x70"
      - series: 'paxbank_float_owed_amount{float="float@D", instance="d"}'
        values: "700x70"
      - series: 'paxbank_float_overdrawn_amount{float="float@D", instance="d"}'
        values: "700x70"
      - series: 'paxbank_float_owed_amount{float="float@C", instance="c"}'
        values: "700x30 0 700x39"
      - series: 'paxbank_float_limit_amount{float="float@B", instance="b"}'
        values: "2000x10"
      - series: 'paxbank_float_balance_amount{float="float@B", instance="b"}'
        values: "10000x5 9999x5"
      - series: 'paxbank_reason{reason="float@F advances nothing: it is frozen or closed; reopen it", instance="f"}'
        values: "1x10"
    alert_rule_test:
      - eval_time: 65m
        alertname: PaxbankAdvancesOpen
        exp_alerts:
          - exp_labels: { severity: warning, float: float@B, instance: b }
            exp_annotations:
              summary: float@B has had unpaid advances for an hour
              advice: A site cannot collect from a frozen or empty account. Run paxbank debts to see who owes what.
      - eval_time: 5m
        alertname: PaxbankFloatRunsLow
        exp_alerts: []
      - eval_time: 8m
        alertname: PaxbankFloatRunsLow
        exp_alerts:
          - exp_labels: { severity: warning, float: float@B, instance: b }
            exp_annotations:
              summary: float@B can lend the full limit to fewer than five customers
              advice: Pay money into the float. While its site is offline, use an account at that site.
      - eval_time: 6m
        alertname: PaxbankCannotAdvance
        exp_alerts:
          - exp_labels: { severity: warning, instance: f }
            exp_annotations:
              summary: f cannot lend from one of its floats
              advice: Run paxbank status to see the reason.
      - eval_time: 5m
        alertname: PaxbankNodeDown
        exp_alerts:
          - exp_labels: { severity: critical, job: paxbank, instance: a }
            exp_annotations:
              summary: a is not responding
              advice: Start the node, because nobody can pay there. If it is running, check its access file with paxbank doctor.
      - eval_time: 1m
        alertname: PaxbankNodeNotReady
        exp_alerts: []
      - eval_time: 5m
        alertname: PaxbankNodeNotReady
        exp_alerts:
          - exp_labels: { severity: critical, state: ready, instance: b }
            exp_annotations:
              summary: b is running, but is not ready to serve customers
              advice: Run paxbank status to see the reason.
          - exp_labels: { severity: critical, state: ready, instance: d }
            exp_annotations:
              summary: d is running, but is not ready to serve customers
              advice: this node cannot write to its store.
      - eval_time: 2m
        alertname: PaxbankReplicaMissing
        exp_alerts:
          - exp_labels: { severity: critical, instance: e }
            exp_annotations:
              summary: e cannot approve payments, because a replica of its Redis is missing
              advice: Start Redis on the spare machine. If the spare machine has taken over, stop this node.
      - eval_time: 5m
        alertname: PaxbankDiskFillsUp
        exp_alerts:
          - exp_labels: { severity: critical, path: /var/lib/paxbank, instance: b }
            exp_annotations:
              summary: b has only 858.3MiB free in /var/lib/paxbank
              advice: Free some space, because a node with a full disk cannot approve payments.
      - eval_time: 15m
        alertname: PaxbankNothingSettled
        exp_alerts:
          - exp_labels: { severity: critical, instance: b }
            exp_annotations:
              summary: b has approved payments that are not being settled
              advice: These payments are stored on only one disk. Check that a majority of the voters is running.
      - eval_time: 5m
        alertname: PaxbankCertificateEnds
        exp_alerts:
          - exp_labels: { severity: warning, instance: b }
            exp_annotations:
              summary: The certificate of b expires in 23h 55m 0s
              advice: Renew it with paxbank certs renew.
  - interval: 1m
    input_series:
      - series: 'up{job="paxbank", instance="paxbank-0"}'
        values: "1x30"
      # One pod is gone, and paxbank-2 has never been scheduled.
      - series: 'up{job="paxbank", instance="paxbank-1"}'
        values: "1x10 stale"
      - series: 'paxbank_height{instance="paxbank-0"}'
        values: "0+5x30"
      # This backup reads from another node for a while. The second one has ended.
      - series: 'paxbank_follower_height{client="backup", instance="paxbank-0"}'
        values: "0x10 55+5x19"
      - series: 'paxbank_follower_height{client="backup", instance="paxbank-1"}'
        values: "0+5x10 stale"
      - series: 'paxbank_follower_height{client="backup-2", instance="paxbank-0"}'
        values: "0 5 10x28"
      - series: 'paxbank_follower_height{client="admin", instance="paxbank-0"}'
        values: "0x30"
    promql_expr_test:
      - eval_time: 5m
        expr: count by (alertname, instance, client) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="PaxbankPodMissing", instance="paxbank-2"}', value: 1 }
      - eval_time: 25m
        expr: count by (alertname, instance, client) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="PaxbankPodMissing", instance="paxbank-1"}', value: 1 }
          - { labels: '{alertname="PaxbankPodMissing", instance="paxbank-2"}', value: 1 }
          - { labels: '{alertname="PaxbankBackupStale", client="backup-2"}', value: 1 }
  - interval: 1m
    input_series:
      # A bank without a unit has the same labels for money and for entries.
      - series: 'paxbank_site_entries_limit{site="north", instance="A"}'
        values: "20000x10"
      - series: 'paxbank_site_entries_used{site="north", instance="A"}'
        values: "0+1x10"
      - series: 'paxbank_site_daily_limit_amount{site="north", instance="A"}'
        values: "100x10"
      - series: 'paxbank_site_daily_used_amount{site="north", instance="A"}'
        values: "0+10x10"
      - series: 'paxbank_site_entries_waiting{site="north", instance="A"}'
        values: "0x9 3"
    promql_expr_test:
      - eval_time: 7m
        expr: count by (alertname) (ALERTS{site="north"})
        exp_samples: []
      - eval_time: 10m
        expr: count by (alertname) (ALERTS{site="north", alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="PaxbankSiteNearLimit"}', value: 1 }
          - { labels: '{alertname="PaxbankSiteAtLimit"}', value: 1 }
  - interval: 1m
    input_series:
      # B has missed the end of an earlier stop. A hears of trouble after ten minutes.
      - series: 'paxbank_site_report_age_seconds{site="north", instance="B"}'
        values: "9000+60x80"
      - series: 'paxbank_site_stopped{site="north", instance="B"}'
        values: "1x80"
      - series: 'paxbank_site_report_age_seconds{site="north", instance="A"}'
        values: "5x80"
      - series: 'paxbank_site_stopped{site="north", instance="A"}'
        values: "0x19 1x60"
      - series: 'paxbank_site_reason{site="north", reason="cannot write", instance="A"}'
        values: "_x10 1x70"
      - series: 'paxbank_site_disk_free_bytes{site="north", instance="A"}'
        values: "2e9x9 1e6x70"
      - series: 'paxbank_site_certificate_end_seconds{site="north", instance="A"}'
        values: "1e9x9 86400x70"
      - series: 'paxbank_site_float_limit_amount{site="north", float="float@north", instance="A"}'
        values: "20x80"
      - series: 'paxbank_site_float_balance_amount{site="north", float="float@north", instance="A"}'
        values: "500x9 50x70"
      - series: 'paxbank_site_float_owed_amount{site="north", float="float@north", instance="A"}'
        values: "0x9 450x70"
      - series: 'paxbank_site_float_owed_amount{site="north", float="pts-float@north", instance="A"}'
        values: "30x79"
      - series: 'paxbank_site_float_overdrawn_amount{site="north", float="pts-float@north", instance="A"}'
        values: "30x79"
      - series: 'paxbank_site_second_box{site="north", instance="B"}'
        values: "_x10 1x70"
      - series: 'paxbank_site_box_waits{site="north", instance="A"}'
        values: "_x10 1x70"
    promql_expr_test:
      - eval_time: 9m
        expr: count by (alertname) (ALERTS{site="north"})
        exp_samples: []
      - eval_time: 16m
        expr: count by (alertname) (ALERTS{alertname=~".*(Hindered|Stopped)", alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="PaxbankShopHindered"}', value: 1 }
      - eval_time: 75m
        expr: count by (alertname) (ALERTS{site="north", alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="PaxbankShopStopped"}', value: 1 }
          - { labels: '{alertname="PaxbankShopDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="PaxbankShopCertificateEnds"}', value: 1 }
          - { labels: '{alertname="PaxbankShopFloatRunsLow"}', value: 1 }
          - { labels: '{alertname="PaxbankShopAdvancesOpen"}', value: 1 }
          - { labels: '{alertname="PaxbankSecondBox"}', value: 1 }
          - { labels: '{alertname="PaxbankBoxWaits"}', value: 1 }
  - interval: 4m
    input_series:
      - series: 'paxbank_due_wait_seconds{instance="hq"}'
        values: "0+240x1100"
      - series: 'paxbank_overdue_accounts{work="refill", instance="hq"}'
        values: "2x1090 0 2x8"
      - series: 'paxbank_overdue_accounts{work="sweep", instance="hq"}'
        values: "1x500 _x5 0 1x592"
    promql_expr_test:
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{instance="hq", alertstate="firing"})
        exp_samples: []
      - eval_time: 73h
        expr: count by (alertname) (ALERTS{instance="hq", alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="PaxbankDueWorkWaits"}', value: 1 }
          - { labels: '{alertname="PaxbankRefillsUnpaid"}', value: 1 }
          - { labels: '{alertname="PaxbankExpiredMoneyStays"}', value: 1 }
  - interval: 1m
    input_series:
      # B remembers an earlier closing. A restarts after half an hour.
      - series: 'paxbank_site_closed{site="dead", instance="A"}'
        values: "0x30 stale _ 0x40"
      - series: 'paxbank_site_last_contact_seconds{site="dead", instance="A"}'
        values: "200x30 stale _ 200x40"
      - series: 'paxbank_site_closed{site="dead", instance="B"}'
        values: "1x70"
      - series: 'paxbank_site_last_contact_seconds{site="dead", instance="B"}'
        values: "100x70"
      # B has missed the closing, and C has a new disk.
      - series: 'paxbank_site_closed{site="closed", instance="A"}'
        values: "1x70"
      - series: 'paxbank_site_last_contact_seconds{site="closed", instance="A"}'
        values: "200x70"
      - series: 'paxbank_site_closed{site="closed", instance="B"}'
        values: "0x70"
      - series: 'paxbank_site_last_contact_seconds{site="closed", instance="B"}'
        values: "199x70"
      - series: 'paxbank_site_closed{site="closed", instance="C"}'
        values: "0x70"
      - series: 'paxbank_site_last_contact_seconds{site="closed", instance="C"}'
        values: "0x70"
      # This shop reaches only A, whose clock is behind.
      - series: 'paxbank_site_last_contact_seconds{site="connected", instance="A"}'
        values: "0+60x70"
      - series: 'paxbank_site_closed{site="connected", instance="B"}'
        values: "0x70"
      - series: 'paxbank_site_last_contact_seconds{site="connected", instance="B"}'
        values: "9000x70"
      # This one connects briefly between two scrapes.
      - series: 'paxbank_site_closed{site="brief", instance="A"}'
        values: "0x70"
      - series: 'paxbank_site_last_contact_seconds{site="brief", instance="A"}'
        values: "1x30 1830x40"
      - series: 'paxbank_site_closed{site="unknown", instance="A"}'
        values: "0x70"
      - series: 'paxbank_site_last_contact_seconds{site="unknown", instance="A"}'
        values: "0x70"
    promql_expr_test:
      - eval_time: 59m
        expr: count by (alertname, site) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples: []
      - eval_time: 61m
        expr: count by (alertname, site) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples:
          - { labels: '{alertname="PaxbankShopUnreachable", site="dead"}', value: 1 }
          - { labels: '{alertname="PaxbankShopUnreachable", site="unknown"}', value: 1 }
  - interval: 1m
    input_series:
      - series: 'paxbank_clock_seconds{instance="A"}'
        values: "2+60x70"
      - series: 'paxbank_clock_seconds{instance="B"}'
        values: "-30+60x70"
      - series: 'paxbank_warning{kind="access_file", instance="A"}'
        values: "1x20 stale"
      - series: 'paxbank_warning{kind="redis_memory", instance="B"}'
        values: "1x20 stale"
      - series: 'paxbank_state{state="ready", instance="A"}'
        values: "1x70"
      - series: 'paxbank_reason{reason="block 7 is damaged", instance="A"}'
        values: "1x20 stale"
      - series: 'paxbank_access_file{fingerprint="old", instance="A"}'
        values: "1x70"
      - series: 'paxbank_access_file{fingerprint="new", instance="B"}'
        values: "1x70"
    promql_expr_test:
      - eval_time: 15m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples:
          - { labels: '{alertname="PaxbankClockWrong", instance="B"}', value: 1 }
          - { labels: '{alertname="PaxbankAccessFileInvalid", instance="A"}', value: 1 }
          - { labels: '{alertname="PaxbankNodeWarns", instance="B"}', value: 1 }
          - { labels: '{alertname="PaxbankNodeHindered", instance="A"}', value: 1 }
      - eval_time: 59m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples:
          - { labels: '{alertname="PaxbankClockWrong", instance="B"}', value: 1 }
      - eval_time: 61m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples:
          - { labels: '{alertname="PaxbankClockWrong", instance="B"}', value: 1 }
          - { labels: '{alertname="PaxbankAccessFilesDiffer"}', value: 1 }
  - interval: 4m
    input_series:
      - series: 'paxbank_site_report_age_seconds{site="north", instance="A"}'
        values: "5x500 stale 5x598"
      - series: 'paxbank_site_last_contact_seconds{site="north", instance="A"}'
        values: "0+240x1100"
      - series: 'paxbank_site_replaying{site="north", instance="A"}'
        values: "1x1100"
      - series: 'paxbank_site_warning{site="north", instance="A"}'
        values: "1x1100"
      - series: 'paxbank_site_entries_limit{site="north", instance="A"}'
        values: "0x1100"
      - series: 'paxbank_site_unforwarded_accounts{site="north", instance="A"}'
        values: "1x1100"
      - series: 'paxbank_site_overdue_refills{site="north", instance="A"}'
        values: "1x1100"
      - series: 'paxbank_site_overdue_sweeps{site="north", instance="A"}'
        values: "1x1100"
    promql_expr_test:
      - eval_time: 9m
        expr: count by (alertname) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples: []
      - eval_time: 73h
        expr: count by (alertname) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples:
          - { labels: '{alertname="PaxbankLostSalesWait"}', value: 1 }
          - { labels: '{alertname="PaxbankShopWarns"}', value: 1 }
          - { labels: '{alertname="PaxbankSiteLacksLimits"}', value: 1 }
          - { labels: '{alertname="PaxbankForwardingWaits"}', value: 1 }
          - { labels: '{alertname="PaxbankShopDueWorkWaits"}', value: 1 }
          - { labels: '{alertname="PaxbankShopExpiredMoneyStays"}', value: 1 }
  # Two clusters have the same names, and neither hides nor causes an alert of the other.
  - interval: 1m
    input_series:
      - series: 'up{job="paxbank-test", instance="down"}'
        values: "0x70"
      - series: 'up{job="other", instance="down"}'
        values: "0x70"
      - series: 'paxbank_access_file{fingerprint="one", job="paxbank", instance="hq"}'
        values: "1x70"
      - series: 'paxbank_access_file{fingerprint="two", job="paxbank-test", instance="hq"}'
        values: "1x70"
      - series: 'paxbank_height{job="paxbank", instance="hq"}'
        values: "0+1x70"
      - series: 'paxbank_height{job="paxbank-test", instance="hq"}'
        values: "900+1x70"
      - series: 'paxbank_follower_height{client="backup", job="paxbank", instance="hq"}'
        values: "5x70"
      - series: 'paxbank_follower_height{client="backup", job="paxbank-test", instance="hq"}'
        values: "900+1x70"
      - series: 'paxbank_site_closed{site="north", job="paxbank", instance="hq"}'
        values: "0x70"
      - series: 'paxbank_site_last_contact_seconds{site="north", job="paxbank", instance="hq"}'
        values: "1x70"
      - series: 'paxbank_site_last_contact_seconds{site="north", job="paxbank-test", instance="hq"}'
        values: "0+60x70"
      - series: 'paxbank_site_cash_low{site="north", job="paxbank", instance="hq"}'
        values: "0x70"
      - series: 'paxbank_site_cash_low{site="north", job="paxbank-test", instance="hq"}'
        values: "1x70"
    promql_expr_test:
      - eval_time: 65m
        expr: count by (alertname, job) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples:
          - { labels: '{alertname="PaxbankNodeDown", job="paxbank-test"}', value: 1 }
          - { labels: '{alertname="PaxbankBackupStale", job="paxbank"}', value: 1 }
          - { labels: '{alertname="PaxbankShopUnreachable", job="paxbank"}', value: 1 }
          - { labels: '{alertname="PaxbankShopCashRunsLow", job="paxbank-test"}', value: 1 }
  # The scrapes of hq fail for six minutes, in the middle of each wait.
  - interval: 1m
    input_series:
      - series: 'paxbank_access_file{fingerprint="one", job="paxbank", instance="other"}'
        values: "1x70"
      - series: 'paxbank_access_file{fingerprint="two", job="paxbank", instance="hq"}'
        values: "1x30 stale _x5 1x40"
      - series: 'paxbank_float_owed_amount{job="paxbank", instance="hq"}'
        values: "7x30 stale _x5 7x40"
      - series: 'paxbank_site_closed{site="north", job="paxbank", instance="hq"}'
        values: "0x30 stale _x5 0x40"
      - series: 'paxbank_site_last_contact_seconds{site="north", job="paxbank", instance="hq"}'
        values: "1x30 stale _x5 1x40"
      - series: 'paxbank_site_unforwarded_accounts{site="north", job="paxbank", instance="hq"}'
        values: "1x30 stale _x5 1x40"
      - series: 'paxbank_site_float_owed_amount{site="north", job="paxbank", instance="hq"}'
        values: "7x30 stale _x5 7x40"
      - series: 'paxbank_site_report_age_seconds{site="north", job="paxbank", instance="hq"}'
        values: "5x30 stale _x5 5x40"
    promql_expr_test:
      - eval_time: 61m
        expr: count by (alertname) (ALERTS{alertstate="firing", alertname!="PaxbankPodMissing"})
        exp_samples:
          - { labels: '{alertname="PaxbankAccessFilesDiffer"}', value: 1 }
          - { labels: '{alertname="PaxbankAdvancesOpen"}', value: 1 }
          - { labels: '{alertname="PaxbankShopUnreachable"}', value: 1 }
          - { labels: '{alertname="PaxbankForwardingWaits"}', value: 1 }
          - { labels: '{alertname="PaxbankShopAdvancesOpen"}', value: 1 }
