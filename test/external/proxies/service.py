"""A WSGI service that echoes each request. Its argument is the URL of the edge's keys.

It runs on wsgiref because that is the worst case: it reads x_session_id as x-session-id.
"""

import base64
import hashlib
import json
import sys
from socketserver import ThreadingMixIn
from urllib.parse import parse_qsl
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

from verify_assertion import Verifier

verifier = Verifier(sys.argv[1], "https://shop.example", "shop")


def application(environ, start_response):
    """The query names the status and the headers of the response."""
    wanted = dict(parse_qsl(environ["QUERY_STRING"]))
    answer = verifier.verify(environ.get("HTTP_X_SESSION_ASSERTION"))
    told = {name[5:]: value for name, value in environ.items() if name.startswith("HTTP_") and value}
    told["verdict"] = answer.reason or "valid for " + answer.claims["sub"]
    told["path"] = environ["RAW_URI"]
    told["body"] = read_body(environ).decode()
    start_response(wanted.pop("status", "200") + " Asked", list(wanted.items()))
    return [json.dumps(told).encode()]


def read_body(environ):
    """Reads a body as it was sent, with its chunks and trailers."""
    stream = environ["wsgi.input"]
    if "HTTP_TRANSFER_ENCODING" in environ:
        return b"".join(iter(lambda: stream.readline().strip(), b""))
    return stream.read(int(environ["CONTENT_LENGTH"] or 0))


class Handler(WSGIRequestHandler):
    def parse_request(self):
        """Accepts WebSockets, which WSGI lacks, and sends each the subject."""
        if not super().parse_request():
            return False
        if self.headers["upgrade"] != "websocket":
            return True
        key = self.headers["sec-websocket-key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        accept = base64.b64encode(hashlib.sha1(key.encode()).digest())
        subject = self.headers.get("x-session-subject", "").encode()
        self.wfile.write(
            b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            b"Sec-WebSocket-Accept: %b\r\n\r\n\x81%c%b" % (accept, len(subject), subject)
        )
        self.rfile.read(1)
        return False

    def get_environ(self):
        return {**super().get_environ(), "RAW_URI": self.path}

    def log_message(self, *_):
        pass


class Server(ThreadingMixIn, WSGIServer):
    request_queue_size = 128


server = make_server("127.0.0.1", 0, application, Server, Handler)
print("listens on", server.server_port, flush=True)
server.serve_forever()
