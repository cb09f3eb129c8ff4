# A DNS name for each pod, such as paxbank-0.paxbank-nodes.
apiVersion: v1
kind: Service
metadata:
  name: paxbank-nodes
spec:
  clusterIP: None
  # New nodes must connect to each other before they become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: paxbank
  ports:
    - { name: peers, port: 7001, targetPort: peers }
    - { name: clients, port: 8001, targetPort: clients }
---
# The name paxbank.paxbank.svc leads to any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: paxbank
spec:
  selector:
    app.kubernetes.io/name: paxbank
  ports:
    - { name: clients, port: 8001, targetPort: clients }
    - { name: https, port: 8080, targetPort: https }
