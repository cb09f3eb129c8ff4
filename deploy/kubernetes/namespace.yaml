apiVersion: v1
kind: Namespace
metadata:
  name: paxbank
  labels:
    pod-security.kubernetes.io/enforce: restricted
