# demo-kubernetes.sh
#	  The tour of "scripts/demo kubernetes": an unchanged kube-apiserver on
#	  three nodes.  Deploy, delete the namespace, restore it, survive the loss of
#	  the leader, break the application, find the change, and revert it.
#
# Sourced by scripts/demo, when three nodes run.  There are no machines for the
# Pods, so it makes two Nodes, and binds the Pods to them in place of a scheduler.
#
# Copyright (c) 2026, store contributors

KUBE=$WORKSHOP/kubernetes
export KUBECONFIG=$KUBE/config HOME=$KUBE
mkdir "$KUBE"

kubectl()
{
	"$KUBECTL" --request-timeout=30s "$@"
}

# Show a call of kubectl and run it.
show_kubectl()
{
	say ""
	say "  \$ kubectl $*"
	kubectl "$@" | cut -c 1-160
}

# Start a program of Kubernetes with these flags; its log has its name.
start_program()
{
	local program=$1

	shift
	say ""
	say "  \$ $(basename "$program") $(printf '%s ' "$@" | sed 's/ --/ \\\n      --/g')"
	"$program" "$@" >"$KUBE/$(basename "$program").log" 2>&1 &
	tour_pids="$tour_pids $!"
}

show_storectl()
{
	say ""
	say "  \$ storectl $*"
	"$BINDIR/storectl" "$@" --dsn "host=$CLUSTER port=$(node_port 2) user=postgres"
}

inventory()
{
	kubectl get deployments,replicasets,statefulsets,services,secrets,configmaps -n shop \
		-o custom-columns=:metadata.name,:spec.replicas,:spec.clusterIP,:data
}

is_restored()
{
	[ "$(inventory)" = "$before" ]
}

# Remove the Pods in place of a kubelet; fails until the namespace is gone.
finish_deletion()
{
	kubectl delete pods --all -n shop --force &>/dev/null
	kubectl wait --for=delete namespace/shop --timeout=5s &>/dev/null
}

is_ready()
{
	[ "$(kubectl get --raw /readyz 2>/dev/null)" = ok ]
}

# Give Pods without a node one of the two; fails until as many as $1 have one.
bind_pods()
{
	local namespace name n=0

	kubectl get pods -A --field-selector spec.nodeName= --no-headers \
		-o custom-columns=:metadata.namespace,:metadata.name \
		>"$KUBE/unbound" 2>/dev/null || return 1
	while read -r namespace name; do
		n=$((n + 1))
		say "{\"apiVersion\": \"v1\", \"kind\": \"Binding\",
			\"metadata\": {\"namespace\": \"$namespace\", \"name\": \"$name\"},
			\"target\": {\"kind\": \"Node\", \"name\": \"machine$((n % 2 + 1))\"}}"
	done <"$KUBE/unbound" >"$KUBE/bindings"
	if [ $n -gt 0 ]; then
		kubectl create -f "$KUBE/bindings" >/dev/null
	fi
	[ "$(kubectl get pods -A --field-selector spec.nodeName!= -o name | wc -l)" -ge "$1" ]
}

# ----------------------------------------------------------------------------

chapter "Each server also serves the etcd API"
read -r -a ports < <(free_ports 5)
servers=
for n in 1 2 3; do
	address=127.0.0.1:${ports[n - 1]}
	servers=$servers,http://$address
	node_psql "$n" -q -v ON_ERROR_STOP=1 -v address="$address" <<-'SQL' >/dev/null
		CREATE ROLE kube;
		SELECT store.grant_keys('kube', 'write');
		ALTER SYSTEM SET store.etcd_anonymous_role = 'kube';
		ALTER SYSTEM SET store.etcd_listen = :'address';
		SELECT pg_reload_conf();
	SQL
	say "  node$n: store.etcd_listen = '$address'"
	wait_until 30 curl -s -f -o "$KUBE/health" "http://$address/health" ||
		die "node$n does not serve etcd clients"
done

chapter "An unmodified Kubernetes control plane, with encrypted Secrets"
openssl genrsa -out "$KUBE/key" 2>/dev/null
token=$(od -An -N16 -tx1 /dev/urandom | tr -d ' \n')
(umask 077 && say "$token,admin,1,system:masters" >"$KUBE/tokens")
cat >"$KUBECONFIG" <<CONFIG
{apiVersion: v1, kind: Config, current-context: demo,
 contexts: [{name: demo, context: {cluster: demo, user: admin}}],
 clusters: [{name: demo, cluster: {server: "https://127.0.0.1:${ports[3]}",
   certificate-authority: $KUBE/certificates/apiserver.crt}}],
 users: [{name: admin, user: {token: $token}}]}
CONFIG
chmod 600 "$KUBECONFIG"
(umask 077 && cat >"$KUBE/encryption") <<CONFIG
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [{aesgcm: {keys: [{name: demo, secret: "$(openssl rand -base64 32)"}]}}]
CONFIG
start_program "$KUBE_APISERVER" --etcd-servers="${servers#,}" \
	--bind-address=127.0.0.1 --secure-port="${ports[3]}" --advertise-address=127.0.0.1 \
	--endpoint-reconciler-type=none --encryption-provider-config="$KUBE/encryption" \
	--cert-dir="$KUBE/certificates" --token-auth-file="$KUBE/tokens" --authorization-mode=RBAC \
	--service-cluster-ip-range=10.96.0.0/16 --service-account-issuer=https://demo \
	--service-account-key-file="$KUBE/key" --service-account-signing-key-file="$KUBE/key"
wait_until 120 is_ready || die "no answer: $(tail -n 5 "$KUBE/kube-apiserver.log")"
start_program "$KUBE_CONTROLLER_MANAGER" --kubeconfig="$KUBECONFIG" \
	--bind-address=127.0.0.1 --secure-port="${ports[4]}" --cert-dir="$KUBE/certificates" \
	--service-account-private-key-file="$KUBE/key"

for n in 1 2; do
	say "{\"apiVersion\": \"v1\", \"kind\": \"Node\", \"metadata\": {\"name\": \"machine$n\"}}"
done >"$KUBE/nodes"
kubectl create -f "$KUBE/nodes" >/dev/null

chapter "Deploy a shop"
show_kubectl apply -f scripts/demo-data/shop.jsonl
show_kubectl create secret generic database -n shop --from-literal=password=swordfish
wait_until 120 bind_pods 9 || die "there are no Pods"
show_kubectl get pods -n shop -o wide

# ----------------------------------------------------------------------------

chapter "Delete the namespace"
before=$(inventory)
show_kubectl delete namespace shop --wait=false
wait_until 180 finish_deletion || die "the namespace was not deleted"
show_kubectl get deployments,services,secrets,pods -n shop

chapter "Bring it back"
show_storectl undelete namespace/shop --exclude secret/database --kubeconfig "$KUBECONFIG" --yes
say ""
say "The store never saw the Secret unencrypted, so it writes the encrypted bytes back."
show_storectl undelete secret/database -n shop --encryption-key demo --yes
wait_until 60 is_restored || die "the restored objects differ from the deleted ones"
show_kubectl get deployments,services,secrets -n shop
show_kubectl get secret database -n shop -o 'go-template={{.data.password|base64decode}}'
say ""
wait_until 120 bind_pods 9 || die "the controllers made no new Pods"

# ----------------------------------------------------------------------------

chapter "Kill the leader: kubectl keeps working"
kubectl get pods -n shop -w --request-timeout=0 --output-watch-events >"$KUBE/watch" 2>&1 &
tour_pids="$tour_pids $!"
wait_until 30 grep -q ADDED "$KUBE/watch" || die "there is no watch"
seen=$(wc -l <"$KUBE/watch")
leader=$(cluster_leader)
say "\"kubectl get pods -w\" runs.  SIGKILL to the postmaster of node$leader, which leads."
node_kill "$leader"
started=$(date +%s%N)
show_kubectl scale -n shop deployment/frontend --replicas=6
say "Answered $((($(date +%s%N) - started) / 1000000)) ms after the kill."
has_seen_more()
{
	[ "$(tail -n "+$((seen + 1))" "$KUBE/watch" | grep -c ADDED)" -ge 3 ]
}
wait_until 120 has_seen_more || die "the watch has ended: $(tail -n 3 "$KUBE/watch")"
say ""
say "Events since then:"
tail -n "+$((seen + 1))" "$KUBE/watch" | sed 's/^/  /'
wait_until 60 bind_pods 12 || die "Pods are missing"
node_start "$leader"
say ""
say "node$leader is back."

# ----------------------------------------------------------------------------

chapter "Break it"
selector()
{
	kubectl get service frontend -n shop -o 'jsonpath={.spec.selector}'
}
working=$(selector)
evening=$(node_sql 2 "SELECT to_json(now()) #>> '{}'")
show_kubectl scale -n shop deployment/catalog --replicas=4
show_kubectl patch -n shop configmap/frontend -p '{"data":{"FEATURE_GIFT_CARDS":"true"}}'
show_kubectl set selector -n shop service/frontend app.kubernetes.io/name=fronted
show_kubectl create rolebinding debug -n shop --clusterrole=admin --user=contractor
wait_until 60 bind_pods 14 || die "Pods are missing"
node_sql 2 "SELECT store.barrier()" >/dev/null
say ""
say "The frontend is unreachable now.  Which Services select no Pod?"
show 2 "SELECT name FROM store.objects s
WHERE kind = 'Service' AND namespace = 'shop' AND NOT EXISTS (
    SELECT FROM store.objects p
    WHERE (p.kind, p.origin, p.namespace) = ('Pod', s.origin, s.namespace)
        AND p.labels @> (s.object #> '{spec,selector}'));"
say "\"recommendations\" was never deployed.  examples/cluster.sql has more such queries."

chapter "What changed?"
show_storectl history -n shop --since "$evening" | tee "$KUBE/timeline"
grep -q '"frontend" -> "fronted"' "$KUBE/timeline" || die "the timeline lacks the change"
show_storectl history -n shop --html "$KUBE/timeline.html"

chapter "Revert the change"
show_storectl revert service/frontend -n shop --to "$evening" --kubeconfig "$KUBECONFIG" --yes
[ "$(selector)" = "$working" ] || die "the selector was not reverted"
show_kubectl get service frontend -n shop -o wide
