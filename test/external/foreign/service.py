"""An internal HTTP service, written from docs/other-languages.md.

It responds with the user of the request's bearer token. PYTHONPATH must have the stubs. It connects
to the authority without TLS, which suits only a test.
"""

import argparse
import hashlib
import json
import os
import threading
import time
from collections import OrderedDict
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import grpc
from coatcheck.v1 import session_pb2, session_service_pb2, session_service_pb2_grpc

ENTRIES_MAX = 10_000

parser = argparse.ArgumentParser()
parser.add_argument("--address", required=True, help="address of the authority")
parser.add_argument("--service-config", required=True, help="the page's service config, as JSON")
parser.add_argument("--tenant", default="acme")
parser.add_argument("--timeout", type=float, default=1, help="deadline of a validation, in seconds")
parser.add_argument("--accept-delegation", action="store_true")
flags = parser.parse_args()

options = [("grpc.service_config", flags.service_config), ("grpc.max_reconnect_backoff_ms", 2000)]
channel = grpc.insecure_channel(flags.address, options)
authority = session_service_pb2_grpc.SessionServiceStub(channel)
service_key = os.environ.get("COATCHECK_SERVICE_KEY")
metadata = [("authorization", f"Bearer {service_key}")] if service_key else []
cache = OrderedDict()
lock = threading.Lock()


class Invalid(Exception):
    """The token is not valid. The argument is the outcome's name, or ANONYMOUS."""


class Unavailable(Exception):
    """The token's state is unknown."""


def now():
    return time.monotonic(), time.time()


def age_of(sent):
    return max(current - earlier for current, earlier in zip(now(), sent))


def seconds(duration):
    return duration.ToNanoseconds() / 1e9


def request_for(token):
    is_delegation = flags.accept_delegation and token.startswith("ccd1_")
    field = "delegation_token" if is_delegation else "token"
    return session_service_pb2.ValidateSessionRequest(tenant_id=flags.tenant, **{field: token})


def validate(request):
    session = find_session(request)
    if session.subject == "":
        raise Invalid("ANONYMOUS")
    return session


def find_session(request):
    key = hashlib.sha256(request.SerializeToString(deterministic=True)).digest()
    with lock:
        session, sent, lifetime = cache.get(key, (None, None, 0))
    if session is not None and age_of(sent) < lifetime:
        return session

    sent = now()
    try:
        response = authority.ValidateSession(request, timeout=flags.timeout, metadata=metadata)
    except grpc.RpcError as error:
        raise Unavailable from error
    age = age_of(sent)
    outcome, valid_for = response.outcome, seconds(response.valid_for)
    if outcome == 0 or outcome not in session_pb2.ValidationOutcome.values():
        raise Unavailable
    if request.delegation_token:
        if outcome == session_pb2.VALIDATION_OUTCOME_MALFORMED:
            raise Unavailable
        valid_for = min(valid_for, seconds(response.delegation_valid_for))
    if age >= (seconds(response.max_staleness) or 3):
        raise Unavailable
    if outcome != session_pb2.VALIDATION_OUTCOME_VALID:
        raise Invalid(session_pb2.ValidationOutcome.Name(outcome))
    if age >= valid_for:
        raise Unavailable

    if response.cacheable:
        with lock:
            cache[key] = (response.session, sent, min(seconds(response.max_staleness), valid_for))
            cache.move_to_end(key)
            if len(cache) > ENTRIES_MAX:
                cache.popitem(last=False)
    return response.session


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        scheme, _, token = self.headers.get("authorization", "").partition(" ")
        try:
            session = validate(request_for(token.strip() if scheme.lower() == "bearer" else ""))
            status, body = 200, {"user": session.subject}
        except Invalid as rejection:
            status, body = 401, {"code": str(rejection)}
        except Unavailable:
            status, body = 503, {"code": "unavailable"}
        self.send_response(status)
        self.send_header("content-type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def log_message(self, *_):
        """Logs nothing, because a URL could contain a token."""


server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print(f"listens on 127.0.0.1:{server.server_port}", flush=True)
server.serve_forever()
