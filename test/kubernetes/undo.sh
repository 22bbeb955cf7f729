# shellcheck shell=bash
#
# undo.sh
#	  The cluster of doc/undo.md, with a Deployment in the namespace "shop".
#
# Copyright (c) 2026, store contributors

# shellcheck source=/dev/null
. "$SOURCES/test/kubernetes/guide.sh"
deploy a
storectl certs --client kube
storectl grant kube write-keys --create
start_kubernetes kube --etcd-servers=https://a:2379
kubectl create namespace shop
kubectl create deployment web -n shop --image=web:1

# In place of the namespace controller.
delete_shop()
{
	kubectl delete namespace shop --wait=false
	kubectl delete deployment web -n shop
	kubectl get namespace shop -o json | sed '/^ *"kubernetes"$/d' |
		kubectl replace --raw /api/v1/namespaces/shop/finalize -f -
}
