# Kubernetes and Patroni on three TLS members, through routine operations.

.PHONY: drill
drill:
	scripts/drill

.PHONY: tenant-drill
tenant-drill:
	bench/production tenants
