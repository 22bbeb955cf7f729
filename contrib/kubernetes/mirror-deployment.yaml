# Mirrors the cluster in which it runs.  Apply mirror-rbac.yaml, create the Secrets as
# doc/api-mirror.md describes, and set the image and the origin.
apiVersion: apps/v1
kind: Deployment
metadata: {name: store-mirror, namespace: store-mirror}
spec:
  # A second process for the same origin would replace the first.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: store-mirror}
  template:
    metadata:
      labels: {app.kubernetes.io/name: store-mirror}
    spec:
      serviceAccountName: store-mirror
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 100
        fsGroup: 100
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: mirror
        image: localhost/store:0.5  # built from contrib/container/Containerfile
        command: [storectl, mirror, --kubeconfig=in-cluster, --origin=/prod, --certs=/certs]
        env:
        - {name: XDG_STATE_HOME, value: /state}
        resources:
          requests: {cpu: 100m, memory: 200Mi}
          limits: {memory: 512Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: certs, mountPath: /certs, readOnly: true}
        - {name: marker-key, mountPath: /state/storectl, readOnly: true}
      volumes:
      # libpq accepts a group-readable key if root owns it.
      - {name: certs, secret: {secretName: store-mirror, defaultMode: 0440}}
      - name: marker-key
        secret: {secretName: store-mirror-marker-key, defaultMode: 0440, optional: true}
