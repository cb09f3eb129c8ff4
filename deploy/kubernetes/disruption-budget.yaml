# Settlement needs a quorum of two of the three nodes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: paxbank
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: paxbank
