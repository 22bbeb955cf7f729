# A small shop, to load with storectl apply -f.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels: {team: commerce}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: shop}
data:
  color: green
  opens: 08:00
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: frontend
  namespace: shop
  labels: {app: frontend, tier: front}
spec:
  replicas: 3
  selector:
    matchLabels: {app: frontend}
  template:
    metadata:
      labels: {app: frontend, tier: front}
    spec:
      containers:
      - name: frontend
        image: ghcr.io/example-shop/frontend:2.14.0
        ports:
        - {name: http, containerPort: 8080}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: catalog
  namespace: shop
  labels: {app: catalog, tier: back}
spec:
  replicas: 2
  selector:
    matchLabels: {app: catalog}
  template:
    metadata:
      labels: {app: catalog, tier: back}
    spec:
      containers:
      - name: catalog
        image: ghcr.io/example-shop/catalog:1.9.3
---
apiVersion: v1
kind: Service
metadata:
  name: frontend
  namespace: shop
  labels: {tier: front}
spec:
  selector: {app: frontend}
  ports:
  - {port: 80, targetPort: http}
---
apiVersion: v1
kind: Service
metadata:
  name: recommendations
  namespace: shop
  labels: {tier: back}
spec:
  selector: {app: recommendations}
  ports:
  - {port: 80}
