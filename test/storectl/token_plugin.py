"""A credential plugin whose service account tokens expire after 10 s: KEY_FILE UID LOG_FILE."""

import base64
import json
import sys
import time
from pathlib import Path

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils

LEEWAY = 60  # the API server accepts a token for so long after its expiry
NAME = "store-mirror"


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=")


key_file, uid, log_file = sys.argv[1:]
now = int(time.time()) - LEEWAY
claims = {
    "iss": "test",
    "aud": ["test"],
    "sub": f"system:serviceaccount:{NAME}:{NAME}",
    "nbf": now,
    "exp": now + 10,
    "kubernetes.io": {"namespace": NAME, "serviceaccount": {"name": NAME, "uid": uid}},
}
signed = b".".join(encode(json.dumps(part).encode()) for part in ({"alg": "ES256"}, claims))
key = serialization.load_pem_private_key(Path(key_file).read_bytes(), None)
numbers = utils.decode_dss_signature(key.sign(signed, ec.ECDSA(hashes.SHA256())))
token = signed + b"." + encode(b"".join(number.to_bytes(32, "big") for number in numbers))
with open(log_file, "a") as log:
    log.write("issued\n")
credential = {"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential"}
print(json.dumps(credential | {"status": {"token": token.decode()}}))
