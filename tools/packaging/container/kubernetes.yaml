# A cell of three replicas on Kubernetes.  docs/operating/containers.md says how to start it, and
# what not to change.  `default` in the addresses is the namespace.

apiVersion: v1
kind: ConfigMap
metadata:
  name: lockd
data:
  LOCKD_PEERS: >-
    1=lockd-0.lockd.default.svc:7500
    2=lockd-1.lockd.default.svc:7500
    3=lockd-2.lockd.default.svc:7500
  LOCKD_SETTINGS: '"http": "0.0.0.0:7600"'
  # Set this to "no" when the cell serves.
  LOCKD_INIT: "new"
---
# Names for the pods.  Replicas must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: lockd
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: lockd
  ports:
    - {name: clients, port: 7400}
    - {name: peers, port: 7500}
---
# One address for clients, which leads to any ready replica.  With TLS, each replica's certificate
# must also be valid for lockd-clients.default.svc.
apiVersion: v1
kind: Service
metadata:
  name: lockd-clients
spec:
  selector:
    app: lockd
  ports:
    - {name: clients, port: 7400, targetPort: clients}
---
# Drains and rollout.sh evict a pod only while all others are ready.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: lockd
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: lockd
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: lockd
spec:
  serviceName: lockd
  replicas: 3
  # No replica is ready alone, so pods must start without waiting for each other.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update may delete a pod while another is down, which costs the
  # majority.  So rollout.sh replaces the pods.  The null clears the field in an existing set.
  updateStrategy:
    type: OnDelete
    rollingUpdate: null
  # How long rollout.sh watches the cell before each step.
  minReadySeconds: 10
  selector:
    matchLabels:
      app: lockd
  template:
    metadata:
      labels:
        app: lockd
    spec:
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app: lockd
      containers:
        - name: lockd
          image: lockd
          envFrom:
            - configMapRef:
                name: lockd
          ports:
            - {name: clients, containerPort: 7400}
            - {name: peers, containerPort: 7500}
            - {name: http, containerPort: 7600}
          # A start reads the whole state: up to ten minutes here.
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 5
            failureThreshold: 120
          # The port is also closed while a replica loads a snapshot.
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            failureThreshold: 12
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
          # lockd reads the limit, and refuses writes before it is reached.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/lockd}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOncePod] # ReadWriteOnce before Kubernetes 1.27.
        resources:
          requests:
            storage: 10Gi
