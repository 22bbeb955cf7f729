"""The subset of etcd's protobuf messages that storectl uses; see api/etcdserverpb/rpc.proto.

They are defined at run time, because generated code is tied to one version of the library.
Enumerations are plain integers, and fields that are set are sent even if they are zero.
"""

from types import SimpleNamespace
from typing import Any

from google.protobuf import descriptor_pb2, message_factory

Message = Any

# Each field is NUMBER:NAME:TYPE, and a star marks a repeated one.
FIELDS = {
    "Header": "1:cluster_id:uint64 3:revision:int64",
    "KeyValue": "1:key:bytes 2:create_revision:int64 3:mod_revision:int64 5:value:bytes"
    " 4:version:int64 6:lease:int64",
    "RangeRequest": "1:key:bytes 2:range_end:bytes 3:limit:int64 4:revision:int64 8:keys_only:bool"
    " 9:count_only:bool",
    "RangeResponse": "1:header:Header 2:kvs:*KeyValue 3:more:bool 4:count:int64",
    "Put": "1:key:bytes 2:value:bytes 3:lease:int64 5:ignore_value:bool",
    "Delete": "1:key:bytes 2:range_end:bytes",
    "DeleteRangeRequest": "1:key:bytes 2:range_end:bytes",
    "DeleteRangeResponse": "2:deleted:int64",
    "CompactRequest": "1:revision:int64",
    "Compare": "2:target:int32 3:key:bytes 4:version:int64 7:value:bytes",
    "Op": "2:put:Put 3:delete:Delete 4:txn:TxnRequest",
    "TxnRequest": "1:compare:*Compare 2:success:*Op 3:failure:*Op",
    "TxnResponse": "1:header:Header 2:succeeded:bool",
    "Event": "1:deleted:bool 2:kv:KeyValue",
    "WatchCreate": "1:key:bytes 2:range_end:bytes 3:start_revision:int64 4:progress_notify:bool",
    "WatchRequest": "1:create:WatchCreate 3:progress:bytes",
    "WatchResponse": "1:header:Header 3:created:bool 4:canceled:bool 5:compact_revision:int64"
    " 6:cancel_reason:string 11:events:*Event",
    "LeaseGrantRequest": "1:ttl:int64 2:id:int64",
    "LeaseGrantResponse": "2:id:int64",
    "LeaseRevokeRequest": "1:id:int64",
    "LeaseKeepAliveRequest": "1:id:int64",
    "LeaseKeepAliveResponse": "3:ttl:int64",
    "LeaseTimeToLiveRequest": "1:id:int64 2:keys:bool",
    "LeaseTimeToLiveResponse": "4:granted_ttl:int64 5:keys:*bytes",
    "AuthenticateRequest": "1:name:string 2:password:string",
    "AuthenticateResponse": "2:token:string",
    "LeaseLeasesRequest": "",
    "LeaseLeasesResponse": "2:leases:*LeaseRevokeRequest",
    "Permission": "1:type:int32 2:key:bytes 3:range_end:bytes",
    "UserOptions": "1:no_password:bool",
    "UserAddRequest": "1:name:bytes 2:password:bytes 3:options:UserOptions 4:hashed_password:bytes",
    "UserDeleteRequest": "1:name:bytes",
    "UserGrantRoleRequest": "1:user:bytes 2:role:bytes",
    "UserListRequest": "",
    "UserListResponse": "2:names:*bytes",
    "RoleAddRequest": "1:name:bytes",
    "RoleGrantPermissionRequest": "1:name:bytes 2:permission:Permission",
    "RoleRevokePermissionRequest": "1:name:bytes 2:key:bytes 3:range_end:bytes",
    "RoleDeleteRequest": "1:name:bytes",
    "RoleListRequest": "",
    "RoleListResponse": "2:names:*bytes",
    "AuthEnableRequest": "",
    "SnapshotRequest": "",
    "SnapshotResponse": "3:blob:bytes",
    "StatusRequest": "",
    "StatusResponse": "2:version:string",
    # The store's own; see src/api/etcd/quota_list.c.  A limit of -1 is none.
    "Quota": "1:prefix:bytes 2:keys:int64 3:max_keys:int64 4:bytes:int64 5:max_bytes:int64",
    "QuotaListRequest": "1:key:bytes 2:range_end:bytes",
    "QuotaListResponse": "2:quotas:*Quota",
    # See src/api/etcd/maintenance.c.
    "ClusterIdRequest": "",
    "ClusterIdResponse": "2:id:string",
    # See src/api/etcd/postponed.c.
    "AwaitDeletionRequest": "1:key:bytes 2:range_end:bytes",
    # See src/state/keys/key_stamps.c.
    "Stamps": "1:key:bytes 2:create_revision:int64 3:mod_revision:int64 4:version:int64"
    " 5:expected:int64",
    "RestampRequest": "1:stamps:*Stamps",
    # The records of src/state/access/auth_store.c.
    "StoredUser": "1:verifier:bytes 2:roles:*bytes",
    "StoredRole": "1:permissions:*Permission",
    "StoredAuthState": "1:enabled:bool 2:changes:int64",
    # Those of etcd's database; see its api/authpb/auth.proto and leasepb/lease.proto.
    "EtcdUser": "1:name:bytes 2:password:bytes 3:roles:*bytes 4:options:UserOptions",
    "EtcdRole": "1:name:bytes 2:permissions:*Permission",
    "EtcdLease": "1:id:int64 2:ttl:int64",
    # For the methods whose response is not listed.
    "Empty": "",
}
COMPARE_VALUE = 3


def define() -> SimpleNamespace:
    file = descriptor_pb2.FileDescriptorProto(name="storectl.proto")
    for message, fields in FIELDS.items():
        descriptor = file.message_type.add(name=message)
        for number, name, declared in (field.split(":") for field in fields.split()):
            kind = declared.lstrip("*")
            descriptor.field.add(
                name=name,
                number=int(number),
                label="LABEL_OPTIONAL" if kind == declared else "LABEL_REPEATED",
                type="TYPE_MESSAGE" if kind in FIELDS else f"TYPE_{kind.upper()}",
                type_name=f".{kind}" if kind in FIELDS else None,
            )
    return SimpleNamespace(**message_factory.GetMessages([file]))


pb = define()


def classes_of(method: str) -> tuple[Any, Any]:
    """Return the request and response classes of a method such as "KV/Range"."""
    name = method.partition("/")[2]
    return getattr(pb, f"{name}Request"), getattr(pb, f"{name}Response", pb.Empty)


def put(key: bytes, **fields: object) -> Message:
    return pb.Op(put={"key": key, **fields})


def delete(key: bytes, range_end: bytes | None = None) -> Message:
    return pb.Op(delete={"key": key, "range_end": range_end})
