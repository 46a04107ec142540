"""A client made from Envoy's own definitions. It prints JSON.

    compare <our descriptor set>   the fields of ours that Envoy has otherwise, and how many there are
    check <address> <request>...   the edge's answers
"""

import json
import sys
from pathlib import Path

import grpc
from envoy.service.auth.v3 import external_auth_pb2, external_auth_pb2_grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format


def facts(pool):
    """Describes the method, and every field and enum value that it leads to."""
    check = pool.FindMethodByName("envoy.service.auth.v3.Authorization.Check")
    waiting = [check.input_type, check.output_type]
    found = {check.full_name: [check.client_streaming, check.server_streaming, *(m.full_name for m in waiting)]}
    while waiting:
        for field in waiting.pop().fields:
            if field.full_name in found:
                continue
            named = field.message_type or field.enum_type
            found[field.full_name] = [field.number, field.type, field.is_repeated, named and named.full_name]
            if field.message_type:
                waiting.append(named)
            elif field.enum_type:
                found.update({f"{named.full_name}.{value.name}": value.number for value in named.values})
    return found


def compare(path):
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(Path(path).read_bytes()).file:
        pool.Add(file)
    ours, theirs = facts(pool), facts(descriptor_pool.Default())
    return {"compared": len(ours), "different": [name for name in ours if ours[name] != theirs.get(name)]}


def check(address, *requests):
    with grpc.insecure_channel(address, [("grpc.enable_http_proxy", 0)]) as channel:
        call = external_auth_pb2_grpc.AuthorizationStub(channel).Check
        parsed = (json_format.Parse(text, external_auth_pb2.CheckRequest()) for text in requests)
        return [json_format.MessageToDict(call(request, timeout=60)) for request in parsed]


print(json.dumps({"compare": compare, "check": check}[sys.argv[1]](*sys.argv[2:])))
