# Read-only access for "storectl mirror --kubeconfig"; see doc/api-mirror.md.
#
# RBAC cannot express "everything except Secrets", so this role names the built-in API groups.
# Add the groups of your custom resources to the second rule, or apply mirror-rbac-all.yaml too.
apiVersion: v1
kind: Namespace
metadata:
  name: store-mirror
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: store-mirror, namespace: store-mirror}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: store-mirror
rules:
- apiGroups: [""]
  resources:
  - configmaps
  - endpoints
  - events
  - limitranges
  - namespaces
  - nodes
  - persistentvolumeclaims
  - persistentvolumes
  - pods
  - podtemplates
  - replicationcontrollers
  - resourcequotas
  - serviceaccounts
  - services
  verbs: [list, watch]
# Never add "get" to a rule for "*": it includes subresources, such as nodes/proxy and pods/exec.
- apiGroups:
  - admissionregistration.k8s.io
  - apiextensions.k8s.io
  - apiregistration.k8s.io
  - apps
  - autoscaling
  - batch
  - certificates.k8s.io
  - discovery.k8s.io
  - flowcontrol.apiserver.k8s.io
  - networking.k8s.io
  - node.k8s.io
  - policy
  - rbac.authorization.k8s.io
  - resource.k8s.io
  - scheduling.k8s.io
  - storage.k8s.io
  resources: ["*"]
  verbs: [list, watch]
# The uid of kube-system identifies the cluster.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
# These tell a kind that was removed from one that is unavailable.
- apiGroups: [apiextensions.k8s.io, apiregistration.k8s.io]
  resources: [customresourcedefinitions, apiservices]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: store-mirror
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: store-mirror}
subjects:
- {kind: ServiceAccount, name: store-mirror, namespace: store-mirror}
