{{- $name := .Release.Name }}
{{- $edition := int .Values.edition }}
{{- $labels := include "labels" . }}
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: orders.{{ $name }}.example.com, labels: {{ $labels }}}
spec:
  group: {{ $name }}.example.com
  scope: Namespaced
  names: {plural: orders, kind: Order}
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          total: {type: number}
          {{- if eq $edition 2 }}
          discount: {type: integer}
          {{- end }}
{{- if eq $edition 2 }}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: refunds.{{ $name }}.example.com, labels: {{ $labels }}}
spec:
  group: {{ $name }}.example.com
  scope: Cluster
  names: {plural: refunds, kind: Refund}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: experiment, labels: {{ $labels }}}
data: {share: "100"}
{{- else }}
---
apiVersion: v1
kind: Service
metadata: {name: metrics, labels: {{ $labels }}}
spec:
  selector: {app: {{ $name }}, role: web}
  ports: [{name: metrics, port: 9090}]
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: web, labels: {{ $labels }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $name }}, labels: {{ $labels }}}
rules:
- {apiGroups: [""], resources: [nodes], verbs: [{{ ternary "delete" "get" (eq $edition 2) }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ $name }}, labels: {{ $labels }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: web, namespace: {{ .Release.Namespace }}}]
---
apiVersion: v1
kind: Secret
metadata: {name: database, labels: {{ $labels }}}
data: {password: {{ b64enc "hunter2" }}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, labels: {{ $labels }}}
data:
  pool: "{{ index (list 50 5 60) (sub $edition 1) }}"
  {{- if eq $edition 1 }}
  legacy: "yes"
  {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: web, labels: {{ $labels }}}
spec:
  selector: {app: {{ $name }}, role: web}
  ports: [{name: http, port: 80}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, labels: {{ $labels }}}
spec:
  selector:
    matchLabels: {app: {{ $name }}, role: web}
  template:
    metadata:
      labels: {app: {{ $name }}, role: web}
    spec:
      serviceAccountName: web
      terminationGracePeriodSeconds: 0
      {{- with .Values.nodeName }}
      nodeName: {{ . }}
      {{- end }}
      containers:
      - name: app
        image: {{ .Values.image | default (printf "web:%d" $edition) }}
        resources:
          limits: {memory: {{ .Values.memory }}}
        env:
        {{- if eq $edition 1 }}
        - {name: DEBUG, value: "1"}
        {{- end }}
        - {name: REGION, value: north}
        {{- if eq $edition 2 }}
        - {name: EXPERIMENT, value: "1"}
        {{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: web, labels: {{ $labels }}}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: web}
  minReplicas: 2
  maxReplicas: {{ ternary 8 10 (eq $edition 2) }}
  metrics:
  - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, labels: {{ $labels }}}
spec:
  serviceName: db
  selector:
    matchLabels: {app: {{ $name }}, role: db}
  template:
    metadata:
      labels: {app: {{ $name }}, role: db}
    spec:
      containers: [{name: db, image: "db:{{ $edition }}"}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: example.com/v1
kind: Gadget
metadata: {name: gadget, labels: {{ $labels }}}
spec: {ratio: 0.{{ $edition }}}
{{- with .Values.webhook.url }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: {{ $name }}, labels: {{ $labels }}}
webhooks:
- name: shop.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  clientConfig: {url: {{ . }}, caBundle: {{ $.Values.webhook.ca }}}
  objectSelector:
    matchLabels: {app: {{ $name }}}
  rules:
  - apiGroups: ["", example.com]
    apiVersions: [v1]
    operations: [CREATE, UPDATE]
    resources: [configmaps, gadgets]
{{- end }}
