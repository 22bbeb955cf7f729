# guide.sh
#	  What the comments of doc/kubernetes.md and doc/migration.md call, besides docs.sh.
#
# Sourced by the script that is made of the document.
#
# Copyright (c) 2026, store contributors

# Let programs see the hosts of the test: those written in Go do not ask nss_wrapper.
(echo 127.0.0.1 localhost && cat "$NSS_WRAPPER_HOSTS") >"$HOME/etc.hosts"
for name in kube-apiserver kubectl etcd etcdctl; do
	cat >"$HOME/bin/$name" <<-WRAPPER
		#!/bin/sh
		exec unshare -rm sh -c 'mount --bind "$HOME/etc.hosts" /etc/hosts && exec "\$0" "\$@"' \\
			$(type -P "$name") "\$@"
	WRAPPER
done
chmod +x "$HOME"/bin/*
export KUBECONFIG=$HOME/config

# The configuration of kube-apiserver and kubectl that does not concern etcd.
openssl genrsa -out accounts.key
echo "$(openssl rand -hex 16),admin,1,system:masters" >tokens
OTHER_FLAGS="--bind-address=$(address_of new) --service-cluster-ip-range=10.96.0.0/16
	--service-account-issuer=https://kubernetes --service-account-key-file=accounts.key
	--service-account-signing-key-file=accounts.key --token-auth-file=tokens
	--authorization-mode=RBAC --cert-dir=certificates
	--advertise-address=$(address_of new) --endpoint-reconciler-type=none"
kubectl config set-cluster store --server="https://$(address_of new):6443" \
	--certificate-authority=certificates/apiserver.crt
kubectl config set-credentials admin --token="$(cut -d, -f1 tokens)"
kubectl config set-context store --cluster=store --user=admin
kubectl config use-context store

is_ready()
{
	[ "$(kubectl get --raw /readyz 2>/dev/null)" = ok ]
}

# start_kubernetes ROLE FLAG...: start kube-apiserver with the certificate of a role.
start_kubernetes()
{
	# shellcheck disable=SC2086
	kube-apiserver $OTHER_FLAGS --etcd-cafile=certs/ca.crt --etcd-certfile="certs/$1/client.crt" \
		--etcd-keyfile="certs/$1/client.key" "${@:2}" &
	until_true is_ready
}

# Stop what the document or a function here has started in the background, the newest
# first: a kube-apiserver ends only while its etcd serves.
stop_programs()
{
	local pid

	for pid in $(jobs -p | tac); do
		kill "$pid" || true
		wait "$pid" || true
	done
}

# Start an etcd on host "old", with its data in this folder.
start_etcd()
{
	local address

	address=$(address_of old)
	etcd --data-dir "$1" --log-level error --listen-client-urls "http://$address:2379" \
		--advertise-client-urls "http://$address:2379" --listen-peer-urls "http://$address:2380" &
	until_true is_healthy http://old:2379
}
