# Use this with ../alerts.yml. A pending or deleted pod has no address, so Prometheus never reports it as down.
groups:
  - name: paxbank-kubernetes
    rules:
      - alert: PaxbankPodMissing
        expr: >-
          absent(up{job="paxbank", instance="paxbank-0"})
          or absent(up{job="paxbank", instance="paxbank-1"})
          or absent(up{job="paxbank", instance="paxbank-2"})
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "The pod {{ $labels.instance }} is pending or gone"
          advice: Each node needs its own machine and its volume. Run kubectl describe pod to see the cause.
