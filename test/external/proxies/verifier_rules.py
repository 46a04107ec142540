"""The rules of the shipped Python verifier, on assertions that no edge would sign."""

import json
import threading
import time
import unittest
from http.server import BaseHTTPRequestHandler, HTTPServer

import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from jwt.algorithms import OKPAlgorithm
from verify_assertion import Verifier

KEYS = {kid: Ed25519PrivateKey.generate() for kid in "ab"}


def sign(kid="a", key=None, alg="EdDSA", typ="coatcheck+jwt", user={"sub": "ada"}, **changed):
    claims = {"iss": "edge", "aud": "shop", "sid": "s", "iat": time.time(), "exp": time.time() + 600, **user, **changed}
    return jwt.encode(claims, KEYS[kid] if key is None else key, alg, {"kid": kid, "typ": typ})


class Keys(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.fetches += 1
        keys = [{**OKPAlgorithm.to_jwk(KEYS[kid].public_key(), True), "kid": kid} for kid in self.server.kids]
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps({"keys": keys}).encode())


class Rules(unittest.TestCase):
    def setUp(self):
        self.edge = HTTPServer(("127.0.0.1", 0), Keys)
        self.edge.kids, self.edge.fetches = "a", 0
        threading.Thread(target=self.edge.serve_forever, daemon=True).start()
        self.url = f"http://127.0.0.1:{self.edge.server_port}/"
        self.verify = Verifier(self.url, "edge", "shop").verify

    def test_forgeries(self):
        self.assertEqual(self.verify(sign()).kind, "valid")
        self.assertEqual(self.verify(None).reason, "no-assertion")
        for forged in (
            sign(alg="none", key=""),
            sign(alg="HS256", key=KEYS["a"].public_key().public_bytes_raw()),
            *(sign(key=KEYS["b"]), sign("b"), sign(typ="JWT"), sign(aud="bank"), sign(iss="ed")),
            *(sign(exp=None), sign(sid=None), "a.b.c", "\udc80"),
        ):
            self.assertEqual(self.verify(forged), ("invalid", "refused", None))

    def test_a_guest_needs_the_option(self):
        for_guests = Verifier(self.url, "edge", "shop", allow_anonymous=True)
        self.assertEqual(self.verify(sign(user={})), ("invalid", "anonymous", None))
        self.assertEqual(for_guests.verify(sign(user={})).kind, "valid")

    def test_times(self):
        tolerant = Verifier(self.url, "edge", "shop", clock_tolerance_s=1)
        self.assertEqual(self.verify(sign(exp=time.time())).reason, "expired")
        self.assertEqual(tolerant.verify(sign(exp=time.time() - 1)).reason, "expired")
        self.assertEqual(self.verify(sign(iat=time.time() + 300)), ("unavailable", "clock", None))

    def test_a_new_key_is_fetched_once_and_the_old_one_refused(self):
        self.verify(sign())
        self.edge.kids = "b"
        ends_at = time.monotonic() + 20
        while self.verify(sign("b")).kind != "valid":
            self.assertLess(time.monotonic(), ends_at)
        self.assertEqual(self.edge.fetches, 2)
        self.assertEqual(self.verify(sign()).reason, "refused")

    def test_old_keys_are_not_used_when_no_new_ones_can_be_had(self):
        verify = Verifier(self.url, "edge", "shop", keys_max_age_s=0).verify
        self.assertEqual(verify(sign()).kind, "valid")
        self.edge.shutdown()
        self.edge.server_close()
        self.assertEqual(verify(sign()), ("unavailable", "keys", None))

    def test_bounds(self):
        self.assertRaises(ValueError, Verifier, self.url, "edge", "shop", clock_tolerance_s=1.1)
        self.assertRaises(ValueError, Verifier, self.url, None, "shop")
        self.assertRaises(ValueError, Verifier, "http://localhost.example/", "edge", "shop")


unittest.main()
