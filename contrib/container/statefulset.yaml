# Three members on Kubernetes.  Set the image, and create the Secrets as README.md describes.

# The members' own addresses.  They must resolve before the Pods are ready, because no
# member becomes ready before it has reached the others.
apiVersion: v1
kind: Service
metadata:
  name: store-members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: store}
  ports:
  - {name: postgresql, port: 5432}
  - {name: etcd, port: 2379}
---
# For clients: ready members only.
apiVersion: v1
kind: Service
metadata:
  name: store
spec:
  selector: {app.kubernetes.io/name: store}
  ports:
  - {name: postgresql, port: 5432}
  - {name: etcd, port: 2379}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: store
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: store}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: store
spec:
  serviceName: store-members
  replicas: 3
  # Founding the cluster needs all members at once.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: store}
  template:
    metadata:
      labels: {app.kubernetes.io/name: store}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 100
        fsGroup: 100
        # Otherwise every mount makes the data directory group-writable, which PostgreSQL refuses.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {app.kubernetes.io/name: store}
      containers:
      - name: store
        image: localhost/store:0.5
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        - {name: STORE_CERTS, value: /certs/$(POD_NAME)}
        ports:
        - {name: postgresql, containerPort: 5432}
        - {name: etcd, containerPort: 2379}
        # Liveness does not depend on the other members: a restart cannot restore quorum.
        startupProbe:
          exec: {command: [pg_isready, -q]}
          periodSeconds: 5
          timeoutSeconds: 5
          failureThreshold: 360
        livenessProbe:
          exec: {command: [pg_isready, -q]}
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 12
        readinessProbe:
          exec: {command: [store-ready]}
          periodSeconds: 5
          timeoutSeconds: 8
          failureThreshold: 2
        resources:
          requests: {cpu: 500m, memory: 1Gi}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /var/lib/postgresql/data}
        - {name: shm, mountPath: /dev/shm}
        - {name: certs-0, mountPath: /certs/store-0, readOnly: true}
        - {name: certs-1, mountPath: /certs/store-1, readOnly: true}
        - {name: certs-2, mountPath: /certs/store-2, readOnly: true}
      volumes:
      - {name: shm, emptyDir: {medium: Memory, sizeLimit: 256Mi}}
      - {name: certs-0, secret: {secretName: store-0, defaultMode: 0440}}
      - {name: certs-1, secret: {secretName: store-1, defaultMode: 0440}}
      - {name: certs-2, secret: {secretName: store-2, defaultMode: 0440}}
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 20Gi}
