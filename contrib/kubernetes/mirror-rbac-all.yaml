# An addition to mirror-rbac.yaml: all kinds, including future custom resources and Secrets.
#
# The mirror does not store the values of Secrets, but whoever has its token can read them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: store-mirror-all
rules:
- apiGroups: ["*"]
  resources: ["*"]
  verbs: [list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: store-mirror-all
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: store-mirror-all}
subjects:
- {kind: ServiceAccount, name: store-mirror, namespace: store-mirror}
