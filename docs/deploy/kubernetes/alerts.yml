# In addition to ../alerts.yml. A pod that is pending or gone has no address, so it is no target that could be down.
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
          advice: kubectl describe pod names the cause. Each node needs a machine of its own, and its volume.
