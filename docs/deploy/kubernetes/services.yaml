# A name for each pod, such as paxbank-0.paxbank-nodes.
apiVersion: v1
kind: Service
metadata:
  name: paxbank-nodes
spec:
  clusterIP: None
  # New nodes become ready only after all have met, so they must find each other before that.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: paxbank
  ports:
    - { name: peers, port: 7001, targetPort: peers }
    - { name: clients, port: 8001, targetPort: clients }
---
# Any node that is ready: paxbank.paxbank.svc.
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
