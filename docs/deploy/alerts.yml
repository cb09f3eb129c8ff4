# Alerts for Prometheus. docs/deployment.md says how it finds the nodes; tests/campaigns/languages/run checks these rules.
groups:
  - name: paxbank
    rules:
      - alert: PaxbankNodeDown
        # A site without a vote may be off for any time. Prometheus knows that for as long as it keeps the site's metrics.
        expr: up{job="paxbank"} == 0 unless on (instance) last_over_time(paxbank_may_be_off[30d]) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          advice: Start the node again. Its customers cannot pay; the other nodes go on.
      - alert: PaxbankNodeNotReady
        expr: paxbank_state{state="ready"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} runs and does not serve its customers"
          advice: >-
            {{ with printf "paxbank_reason{instance='%s'}" $labels.instance | query }}{{ . | first | label "reason" }}{{
            else }}paxbank status names the reason{{ end }}.
      - alert: PaxbankReplicaMissing
        expr: count by (instance) (paxbank_reason{reason=~".*a replica is missing.*"})
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} approves nothing, because a replica of its Redis is missing"
          advice: Start the Redis on the spare machine. If the spare machine has taken over, stop this node.
      - alert: PaxbankPeerDown
        expr: paxbank_peer_up == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to {{ $labels.peer }}"
          advice: Look at the node and at the network between the two. Without a majority, nothing is settled.
      - alert: PaxbankNothingSettled
        expr: paxbank_unsettled_entries > 0 and changes(paxbank_height[10m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has approved payments that no block settles"
          advice: A majority of the nodes must be up. Until then these payments are on one disk.
      - alert: PaxbankLogFillsUp
        expr: paxbank_unsettled_entries > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} approves faster than the bank settles"
          advice: At 100,000 unsettled entries the node answers busy.
      - alert: PaxbankBehind
        expr: paxbank_blocks_behind > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} blocks"
          advice: The node is too slow, or its connections are bad.
      - alert: PaxbankBackupStale
        # For each client whose name in the access file begins with backup.
        expr: max by (client) (paxbank_follower_height{client=~"backup.*"}) < scalar(max(paxbank_height offset 10m))
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The export of {{ $labels.client }} lacks blocks that are 10 minutes old"
          advice: Read the log of paxbank export --follow. After an upgrade of the bank, it needs the new program, too.
      - alert: PaxbankPaymentsSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(paxbank_payment_seconds_bucket{wait="local"}[5m]))) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One payment in a hundred takes more than a second at {{ $labels.instance }}"
          advice: Look at the disk. Payments of accounts that are short of money wait for a settlement, too.
      - alert: PaxbankPaidTwice
        expr: increase(paxbank_paid_twice_total[30m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has found an order that two sites paid"
          advice: The log of the node names the reference. paxbank find --reference prints the command for the refund.
      - alert: PaxbankAdvancesOpen
        expr: paxbank_float_owed_amount > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} has had open advances for an hour"
          advice: paxbank debts lists who owes what. The site collects nothing from a frozen or empty account.
      - alert: PaxbankFloatRunsLow
        expr: paxbank_float_balance_amount < 5 * paxbank_float_limit_amount
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} covers fewer than five customers at their limit"
          advice: Pay money into the float. While its site is cut off, that must come from an account there.
      - alert: PaxbankSiteNearLimit
        expr: >-
          max by (site) (paxbank_site_entries_used / paxbank_site_entries_limit) >= 0.8
          or max by (site) (paxbank_site_daily_used_amount / paxbank_site_daily_limit_amount) >= 0.8
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} has used four fifths of a daily limit"
          advice: Ask the shop whether these sales are its own. If so, raise its limits in the access file of the voters.
      - alert: PaxbankSiteAtLimit
        expr: max by (site) (paxbank_site_entries_waiting) > 0
        labels: { severity: critical }
        annotations:
          summary: "Entries of {{ $labels.site }} wait for its limits"
          advice: paxbank status says why. Raise its limits, or run paxbank members remove --stolen.
      - alert: PaxbankCannotAdvance
        expr: count by (instance) (paxbank_reason{reason=~".* advances nothing.*"})
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has a float that can make no advances"
          advice: paxbank status names the reason.
      - alert: PaxbankDueWorkWaits
        expr: paxbank_due_wait_seconds > 1800 unless on (instance) paxbank_may_be_off == 1
        labels: { severity: warning }
        annotations:
          summary: "Sweeps or refills at {{ $labels.instance }} have waited for {{ $value | humanizeDuration }}"
          advice: They need a majority of the voters, with the right time. paxbank doctor checks both.
      - alert: PaxbankRefillsUnpaid
        expr: max_over_time(paxbank_overdue_accounts{work="refill"}[10m]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} refills at {{ $labels.instance }} cannot be paid"
          advice: paxbank doctor names one, and its cause. Usually its payer has too little.
      # Money at a shop that is closed for a weekend is swept afterwards. The count is 0 for a moment after each start.
      - alert: PaxbankExpiredMoneyStays
        expr: max_over_time(paxbank_overdue_accounts{work="sweep"}[1h]) > 0
        for: 3d
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} expired accounts at {{ $labels.instance }} cannot be emptied, or need a repair"
          advice: paxbank doctor names one, and its cause.
      - alert: PaxbankDiskFillsUp
        expr: paxbank_disk_free_bytes < 1073741824
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize1024 }}B are left at {{ $labels.path }} of {{ $labels.instance }}"
          advice: Add room. A node with a full disk approves nothing.
      - alert: PaxbankFilesRunOut
        expr: paxbank_open_files > 0.9 * paxbank_open_files_max
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has nearly as many files open as it may"
          advice: Raise LimitNOFILE of the service.
      - alert: PaxbankClientsFull
        expr: paxbank_clients > 0.9 * paxbank_clients_max
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has nearly as many clients as it takes"
          advice: Above the limit, the quietest client is disconnected.
      - alert: PaxbankCertificateEnds
        expr: paxbank_certificate_end_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}"
          advice: paxbank certs renew makes a new one.
  # Voters export the last report of each shop, also while it is off. These rules use the voter with the newest one.
  - name: paxbank-shops
    rules:
      - alert: PaxbankShopStopped
        expr: >-
          max by (site) (paxbank_site_stopped == 1
          and on (site, instance) bottomk by (site) (1, paxbank_site_report_age_seconds))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.site }} has stopped, and sells nothing"
          advice: paxbank doctor shows the reason that the shop has given.
      - alert: PaxbankShopHindered
        expr: >-
          max by (site) (paxbank_site_reason unless on (site, instance) paxbank_site_stopped == 1
          and on (site, instance) bottomk by (site) (1, paxbank_site_report_age_seconds))
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.site }} runs, and cannot do all of its work"
          advice: paxbank doctor shows the reason that the shop has given.
      - alert: PaxbankShopDiskFillsUp
        expr: >-
          max by (site) (paxbank_site_disk_free_bytes < 1073741824
          and on (site, instance) bottomk by (site) (1, paxbank_site_report_age_seconds))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize1024 }}B are left on the disk of {{ $labels.site }}"
          advice: Make room, or replace the box. A shop with a full disk sells nothing.
      - alert: PaxbankShopCertificateEnds
        expr: >-
          max by (site) (paxbank_site_certificate_end_seconds - time() < 30 * 86400
          and on (site, instance) bottomk by (site) (1, paxbank_site_report_age_seconds))
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.site }} ends in {{ $value | humanizeDuration }}"
          advice: Run paxbank certs renew --same-key, and copy the access file to the voters.
      - alert: PaxbankShopFloatRunsLow
        expr: >-
          max by (site, float) (paxbank_site_float_balance_amount < 5 * paxbank_site_float_limit_amount
          and on (site, instance) bottomk by (site) (1, paxbank_site_report_age_seconds))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} covers fewer than five customers at their limit"
          advice: Pay money into the float while the shop has its line.
      - alert: PaxbankShopAdvancesOpen
        expr: >-
          max by (site, float) (paxbank_site_float_owed_amount > 0
          and on (site, instance) bottomk by (site) (1, paxbank_site_report_age_seconds))
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.float }} has had open advances for an hour"
          advice: paxbank debts lists who owes what. A shop collects only while it is on.
      - alert: PaxbankSecondBox
        expr: max by (site) (paxbank_site_second_box)
        labels: { severity: critical }
        annotations:
          summary: "A second box has used the key of {{ $labels.site }}"
          advice: Switch the copy off. If it is not yours, run paxbank members remove --stolen.
      - alert: PaxbankBoxWaits
        expr: max by (site) (paxbank_site_box_waits)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A box waits to be let in as {{ $labels.site }}"
          advice: paxbank doctor names the command. Check first that the box is yours.
