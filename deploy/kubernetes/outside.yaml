# Addresses outside the cluster. Apply this file only if you need them:
#   kubectl apply --namespace paxbank --filename deploy/kubernetes/outside.yaml
#
# The address for clients. Nodes forward requests to each other, so one address is enough.
apiVersion: v1
kind: Service
metadata:
  name: paxbank-outside
spec:
  type: LoadBalancer
  selector:
    app.kubernetes.io/name: paxbank
  ports:
    - { name: clients, port: 8001, targetPort: clients }
    - { name: https, port: 8080, targetPort: https }
---
# The addresses for shops that run their own node. A shop connects to every pod, including pods that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: paxbank-0
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: paxbank-0
  ports:
    - { name: peers, port: 7001, targetPort: peers }
    - { name: clients, port: 8001, targetPort: clients }
---
apiVersion: v1
kind: Service
metadata:
  name: paxbank-1
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: paxbank-1
  ports:
    - { name: peers, port: 7001, targetPort: peers }
    - { name: clients, port: 8001, targetPort: clients }
---
apiVersion: v1
kind: Service
metadata:
  name: paxbank-2
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: paxbank-2
  ports:
    - { name: peers, port: 7001, targetPort: peers }
    - { name: clients, port: 8001, targetPort: clients }
