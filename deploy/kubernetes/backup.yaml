# A continuous backup of the history. See docs/operations/backup.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: paxbank-backup
spec:
  replicas: 1
  # Nobody connects to this pod, so the service does not select it.
  serviceName: paxbank-nodes
  selector:
    matchLabels:
      app.kubernetes.io/name: paxbank-backup
  template:
    metadata:
      labels:
        app.kubernetes.io/name: paxbank-backup
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7001
        runAsGroup: 7001
        fsGroup: 7001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: paxbank
      containers:
        - name: export
          image: paxbank
          args:
            - export
            - --follow
            - /var/lib/paxbank/bank.jsonl
            - --nodes=paxbank.$(NAMESPACE).svc:8001
            - --identity=/etc/paxbank/keys/backup.pem
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          # The backup verifies every block, so it keeps all balances in memory.
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: history, mountPath: /var/lib/paxbank }
            - { name: keys, mountPath: /etc/paxbank/keys, readOnly: true }
      volumes:
        - name: keys
          # 288 is 0440.
          secret: { secretName: paxbank-backup, defaultMode: 288 }
  volumeClaimTemplates:
    - metadata:
        name: history
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
