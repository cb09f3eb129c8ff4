apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: paxbank
spec:
  # This must match node.toml and genesis.toml. An extra replica joins only after `paxbank members add`.
  replicas: 3
  serviceName: paxbank-nodes
  # New nodes must connect to each other before they become ready, so an ordered start would never finish.
  podManagementPolicy: Parallel
  # An offline pod also counts as ready. This delay lets its peers reconnect before an update stops the next pod.
  minReadySeconds: 60
  selector:
    matchLabels:
      app.kubernetes.io/name: paxbank
  template:
    metadata:
      labels:
        app.kubernetes.io/name: paxbank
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
      # The zone constraint disables the scheduler's default spread across machines, which a single-zone cluster needs.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: paxbank
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # Use ScheduleAnyway if your machines have no zone labels.
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: paxbank
      containers:
        - name: node
          image: paxbank
          args:
            - node
            - --config=/etc/paxbank/settings/node.toml
            - --id=$(POD)
            - --identity=/etc/paxbank/identity.pem
            - --client-advertise=$(POD).paxbank-nodes.$(NAMESPACE).svc:8001
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            # If you change the store to Redis, the node keeps its index here, because /tmp is read-only.
            - name: TMPDIR
              value: /var/lib/paxbank
          ports:
            - { name: peers, containerPort: 7001 }
            - { name: clients, containerPort: 8001 }
            - { name: https, containerPort: 8080 }
          # A node reads its whole database at startup, so this probe allows an hour.
          startupProbe:
            httpGet: { scheme: HTTPS, port: https, path: /livez }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /livez }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An update or a drain stops the next pod when this one is ready, so it must have caught up by then.
          # Without a quorum it cannot catch up, but it still approves payments, so it stays ready.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /readyz/caught-up-or-alone }
            periodSeconds: 5
            timeoutSeconds: 5
          # Enough for a million accounts. See docs/reference/performance.md.
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: store, mountPath: /var/lib/paxbank }
            - { name: settings, mountPath: /etc/paxbank/settings, readOnly: true }
            - { name: access, mountPath: /etc/paxbank/keys, readOnly: true }
            # Mount only this pod's key. Restart the pod to pick up a new one.
            - { name: keys, mountPath: /etc/paxbank/identity.pem, subPathExpr: $(POD).pem, readOnly: true }
      volumes:
        - name: settings
          configMap: { name: paxbank }
        - name: access
          secret: { secretName: paxbank, items: [{ key: access.toml, path: access.toml }] }
        - name: keys
          # 288 is 0440. A node rejects a key that everybody can read.
          secret: { secretName: paxbank, defaultMode: 288 }
  volumeClaimTemplates:
    - metadata:
        name: store
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
