# Kubernetes and Patroni on three TLS members, through routine operations.

.PHONY: drill
drill:
	scripts/drill
