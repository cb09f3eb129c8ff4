# Alert rules for Prometheus. docs/operations/deployment.md describes the setup, and tests/campaigns/languages/run tests the rules.
#
# Each cluster needs a job of its own, whose name starts with "paxbank". Rules that wait for an hour or more look back
# at least ten minutes, so that a gap of five minutes in the scrapes does not start their wait again.
groups:
  - name: paxbank
    rules:
      - alert: PaxbankNodeDown
        # A shop may be switched off indefinitely. This exception works while Prometheus retains the shop's metrics.
        expr: up{job=~"paxbank.*"} == 0 unless on (job, instance) last_over_time(paxbank_may_be_off[30d]) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          advice: Start the node, because nobody can pay there. If it is running, check its access file with paxbank doctor.
      - alert: PaxbankNodeNotReady
        expr: paxbank_state{state="ready"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is running, but is not ready to serve customers"
          advice: >-
            {{ with printf "paxbank_reason{job='%s',instance='%s'}" $labels.job $labels.instance | query }}{{
            . | first | label "reason" }}{{ else }}Run paxbank status to see the reason{{ end }}.
      - alert: PaxbankNodeHindered
        expr: >-
          count by (job, instance) (paxbank_reason{reason!~".* advances nothing.*"})
          and on (job, instance) paxbank_state{state="ready"} == 1 unless on (job, instance) paxbank_may_be_off == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is running, but cannot do all of its work"
          advice: Run paxbank doctor to see the reason.
      - alert: PaxbankNodeWarns
        expr: paxbank_warning{kind!="access_file"}
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a warning of the kind {{ $labels.kind }}"
          advice: Run paxbank doctor to see the warning and its fix.
      - alert: PaxbankAccessFileInvalid
        expr: paxbank_warning{kind="access_file"}
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The access file of {{ $labels.instance }} is invalid, so the previous permissions stay in force"
          advice: Check the file with paxbank certs access. Fix it before a restart, after which the node would serve nobody.
      - alert: PaxbankAccessFilesDiffer
        expr: >-
          max_over_time(
          count by (job) (count by (job, fingerprint) (paxbank_access_file or paxbank_site_access_file))[10m:1m]) > 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The nodes have {{ $value }} different access files"
          advice: Run paxbank doctor to see which nodes differ, and copy the same file to all of them.
      - alert: PaxbankClockWrong
        expr: >-
          abs(paxbank_clock_seconds - timestamp(paxbank_clock_seconds)) > 5
          unless on (job, instance) paxbank_may_be_off == 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from that of Prometheus by {{ $value | humanizeDuration }}"
          advice: Correct the wrong clock (NTP). Then run paxbank doctor, which lists the accounts that need a repair.
      - alert: PaxbankReplicaMissing
        expr: count by (job, instance) (paxbank_reason{reason=~".*a replica is missing.*"})
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot approve payments, because a replica of its Redis is missing"
          advice: Start Redis on the spare machine. If the spare machine has taken over, stop this node.
      - alert: PaxbankPeerDown
        expr: paxbank_peer_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not connected to {{ $labels.peer }}"
          advice: Check both nodes and the network between them. Settlement needs a majority of the voters.
      - alert: PaxbankNothingSettled
        expr: paxbank_unsettled_entries > 0 and changes(paxbank_height[10m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has approved payments that are not being settled"
          advice: These payments are stored on only one disk. Check that a majority of the voters is running.
      - alert: PaxbankLogFillsUp
        expr: paxbank_unsettled_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} approves payments faster than the cluster settles them"
          advice: At 100,000 unsettled entries, the node starts to answer busy. Check the load and the voters.
      - alert: PaxbankBehind
        expr: paxbank_blocks_behind > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} blocks behind"
          advice: Check the node's load and its network connections.
      - alert: PaxbankBackupStale
        # Applies to each client whose name in the access file begins with "backup".
        expr: >-
          max by (job, client) (paxbank_follower_height{client=~"backup.*"})
          < on (job) group_left max by (job) (paxbank_height offset 10m)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The export of {{ $labels.client }} is more than 10 minutes behind"
          advice: Read the log of paxbank export --follow. If you upgraded the cluster, upgrade the backup client too.
      - alert: PaxbankPaymentsSlow
        expr: >-
          histogram_quantile(0.99,
          sum by (job, instance, le) (rate(paxbank_payment_seconds_bucket{wait="local"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "More than 1 % of the payments at {{ $labels.instance }} take over a second"
          advice: Search the log of the node for "slow order", which says what the payments have waited for.
      - alert: PaxbankPaidTwice
        expr: increase(paxbank_paid_twice_total[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found an order that was paid twice"
          advice: Look up the reference in the node's log. paxbank find --reference then prints the refund command.
      - alert: PaxbankAdvancesOpen
        expr: >-
          last_over_time(paxbank_float_owed_amount[10m]) > 0
          unless last_over_time(paxbank_float_owed_amount[10m]) <= last_over_time(paxbank_float_overdrawn_amount[10m])
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} has had unpaid advances for an hour"
          advice: A site cannot collect from a frozen or empty account. Run paxbank debts to see who owes what.
      - alert: PaxbankFloatRunsLow
        expr: paxbank_float_balance_amount < 5 * paxbank_float_limit_amount
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} can lend the full limit to fewer than five customers"
          advice: Pay money into the float. While its site is offline, use an account at that site.
      - alert: PaxbankSiteNearLimit
        expr: >-
          max by (job, site) (paxbank_site_entries_used / paxbank_site_entries_limit) >= 0.8
          or max by (job, site) (paxbank_site_daily_used_amount / paxbank_site_daily_limit_amount) >= 0.8
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} has used 80 % of a daily limit"
          advice: Ask the shop whether these sales are genuine. If they are, raise its limits in the voters' access file.
      - alert: PaxbankSiteAtLimit
        expr: max by (job, site) (paxbank_site_entries_waiting) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.site }} has reached a limit, so its entries are not being settled"
          advice: Run paxbank status for details. Then raise its limits, or run paxbank members remove --stolen.
      - alert: PaxbankSiteLacksLimits
        expr: max by (job, site) (paxbank_site_entries_limit) == 0 and on (job, site) paxbank_site_last_contact_seconds
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} is not allowed to settle anything"
          advice: Copy the access file with its limits to the voters.
      - alert: PaxbankForwardingWaits
        expr: max by (job, site) (last_over_time(paxbank_site_unforwarded_accounts[10m])) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The funds of cards that {{ $labels.site }} has replaced are not being forwarded"
          advice: Run paxbank doctor to see the cards and the fix.
      - alert: PaxbankCannotAdvance
        expr: count by (job, instance) (paxbank_reason{reason=~".* advances nothing.*"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot lend from one of its floats"
          advice: Run paxbank status to see the reason.
      - alert: PaxbankDueWorkWaits
        expr: paxbank_due_wait_seconds > 1800 unless on (job, instance) paxbank_may_be_off == 1
        labels: { severity: warning }
        annotations:
          summary: "Sweeps or refills at {{ $labels.instance }} have waited for {{ $value | humanizeDuration }}"
          advice: Sweeps and refills need a majority of the voters, with correct clocks. Run paxbank doctor.
      - alert: PaxbankRefillsUnpaid
        expr: max_over_time(paxbank_overdue_accounts{work="refill"}[10m]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} refills at {{ $labels.instance }} cannot be paid"
          advice: The usual cause is that the payer has insufficient funds. Run paxbank doctor for an example.
      # The delay allows for a shop that is closed over a weekend. The count is briefly 0 after each restart.
      - alert: PaxbankExpiredMoneyStays
        expr: max_over_time(paxbank_overdue_accounts{work="sweep"}[1h]) > 0
        for: 3d
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} expired accounts at {{ $labels.instance }} cannot be emptied, or need a repair"
          advice: Run paxbank doctor to see one of these accounts and the cause.
      - alert: PaxbankDiskFillsUp
        expr: paxbank_disk_free_bytes < 1073741824
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B free in {{ $labels.path }}"
          advice: Free some space, because a node with a full disk cannot approve payments.
      - alert: PaxbankFilesRunOut
        expr: paxbank_open_files > 0.9 * paxbank_open_files_max
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is close to its limit of open files"
          advice: Raise LimitNOFILE in the systemd unit.
      - alert: PaxbankClientsFull
        expr: paxbank_clients > 0.9 * paxbank_clients_max
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is close to its limit of clients"
          advice: Above the limit, the node disconnects the client that has been idle longest.
      - alert: PaxbankCertificateEnds
        expr: paxbank_certificate_end_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          advice: Renew it with paxbank certs renew.
  # Voters export each shop's last report, even while the shop is offline. These rules use the newest report.
  - name: paxbank-shops
    rules:
      - alert: PaxbankShopUnreachable
        # The voter with the newest contact knows whether the shop has closed. Any new contact starts the hour again,
        # but the restart of a voter does not.
        expr: >-
          max by (job, site) (last_over_time(paxbank_site_closed[10m]) == 0
          and on (job, site, instance) topk by (job, site) (1, last_over_time(paxbank_site_last_contact_seconds[10m])))
          unless on (job, site) changes(paxbank_site_last_contact_seconds[3m]) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} has had no contact with any voter for an hour, and did not close cleanly"
          advice: Start the shop server, or repair its connection. Until then, its latest sales are on only one disk.
      - alert: PaxbankLostSalesWait
        expr: max by (job, site) (paxbank_site_replaying)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} has not replayed the sales that a restore has lost"
          advice: Start the shop, and keep its old store. If the shop is running, paxbank doctor shows what is missing.
      - alert: PaxbankShopStopped
        expr: >-
          max by (job, site) (paxbank_site_stopped == 1
          and on (job, site, instance) bottomk by (job, site) (1, paxbank_site_report_age_seconds))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.site }} has stopped and cannot accept payments"
          advice: Run paxbank doctor to see the reason that the shop reported.
      - alert: PaxbankShopHindered
        expr: >-
          max by (job, site) (paxbank_site_reason unless on (job, site, instance) paxbank_site_stopped == 1
          and on (job, site, instance) bottomk by (job, site) (1, paxbank_site_report_age_seconds))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} is running, but cannot do all of its work"
          advice: Run paxbank doctor to see the reason that the shop reported.
      - alert: PaxbankShopWarns
        expr: >-
          max by (job, site) (paxbank_site_warning == 1
          and on (job, site, instance) bottomk by (job, site) (1, paxbank_site_report_age_seconds))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} has a warning about its disk, its certificate, its access file or its old store"
          advice: Run paxbank doctor to see the warning that the shop reported.
      - alert: PaxbankShopDueWorkWaits
        expr: >-
          max by (job, site) ((paxbank_site_due_wait_seconds > 600 or paxbank_site_overdue_refills > 0)
          and on (job, site, instance) bottomk by (job, site) (1, paxbank_site_report_age_seconds))
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Sweeps or refills at {{ $labels.site }} are late, or cannot be paid"
          advice: Run paxbank doctor while the shop is connected, to see the cause.
      - alert: PaxbankShopExpiredMoneyStays
        expr: >-
          max by (job, site) (max_over_time(paxbank_site_overdue_sweeps[1h]) > 0
          and on (job, site, instance) bottomk by (job, site) (1, last_over_time(paxbank_site_report_age_seconds[10m])))
        for: 3d
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} expired accounts at {{ $labels.site }} cannot be emptied, or need a repair"
          advice: Run paxbank doctor while the shop is connected, to see one of these accounts and the cause.
      - alert: PaxbankShopDiskFillsUp
        expr: >-
          max by (job, site) (paxbank_site_disk_free_bytes < 1073741824
          and on (job, site, instance) bottomk by (job, site) (1, paxbank_site_report_age_seconds))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.site }} has only {{ $value | humanize1024 }}B of free disk space"
          advice: A shop with a full disk cannot accept payments. Free some space, or replace the shop server.
      - alert: PaxbankShopCertificateEnds
        expr: >-
          max by (job, site) (paxbank_site_certificate_end_seconds - time() < 30 * 86400
          and on (job, site, instance) bottomk by (job, site) (1, paxbank_site_report_age_seconds))
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.site }} expires in {{ $value | humanizeDuration }}"
          advice: Run paxbank certs renew --same-key, and copy the access file to the voters.
      - alert: PaxbankShopFloatRunsLow
        expr: >-
          max by (job, site, float) (paxbank_site_float_balance_amount < 5 * paxbank_site_float_limit_amount
          and on (job, site, instance) bottomk by (job, site) (1, paxbank_site_report_age_seconds))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} can lend the full limit to fewer than five customers"
          advice: Pay money into the float while the shop is online.
      - alert: PaxbankShopCashRunsLow
        expr: max by (job, site) (paxbank_site_cash_low) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} is running out of money for new cards and top-ups"
          advice: Refill its account with paxbank transfer PAYER cash@{{ $labels.site }} AMOUNT.
      - alert: PaxbankShopAdvancesOpen
        expr: >-
          max by (job, site, float) (last_over_time(paxbank_site_float_owed_amount[10m]) > 0
          unless last_over_time(paxbank_site_float_owed_amount[10m])
          <= last_over_time(paxbank_site_float_overdrawn_amount[10m])
          and on (job, site, instance) bottomk by (job, site) (1, last_over_time(paxbank_site_report_age_seconds[10m])))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} has had unpaid advances for an hour"
          advice: A shop collects debts only while it is running. Run paxbank debts to see who owes what.
      - alert: PaxbankSecondBox
        expr: max by (job, site) (paxbank_site_second_box)
        labels: { severity: critical }
        annotations:
          summary: "A second server has used the key of {{ $labels.site }}"
          advice: Switch off the copy. If it is not yours, run paxbank members remove --stolen.
      - alert: PaxbankBoxWaits
        expr: max by (job, site) (paxbank_site_box_waits)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A shop server is waiting to be admitted as {{ $labels.site }}"
          advice: Check that the server is yours. Then run paxbank doctor, which prints the command to admit it.
