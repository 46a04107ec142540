"""Verifies the signed JWT that the Coatcheck edge sends in the x-session-assertion header.

Copy this file into your project, and run `pip install "pyjwt[crypto]"`.

    verifier = Verifier("http://127.0.0.1:7480/.well-known/jwks.json", "https://shop.example", "shop")
    result = verifier.verify(request.headers.get("x-session-assertion"))
    if result.kind == "valid":
        print(result.claims["sub"], result.claims["sid"])
"""

import http.client
import math
import re
import threading
import time
from contextlib import closing
from typing import NamedTuple, Optional
from urllib.parse import urlsplit

import jwt

TYPE = "coatcheck+jwt"
# The minimum time before the keys are fetched again after a failure, or for an unknown key id.
# Without it, any client could trigger fetches by inventing key ids.
COOLDOWN_S = 1
# If an assertion was issued further in the future than this, the local clock is considered wrong.
SKEW_MAX_S = 1
FETCH_TIMEOUT_S = 5
# The maximum size of the key set, with a wide margin for an edge's 8 keys.
KEYS_BYTES_MAX = 65_536


class Verification(NamedTuple):
    """The result of a verification. `kind` is one of:

    - "valid": `claims` holds the user's identity.
    - "invalid": `reason` is "no-assertion", "refused", "expired" or "anonymous". An expired
      assertion means that the request took too long, not that the session has ended.
    - "unavailable": respond with 503. `reason` is "keys" if the public keys could not be fetched,
      or "clock" if the local clock is behind the edge's.
    """

    kind: str
    reason: Optional[str] = None
    claims: Optional[dict] = None


class _KeysUnavailable(Exception):
    pass


class Verifier:
    """Verifies assertions. Create one per process; it is thread-safe.

    `clock_tolerance_s` extends the time for which a revoked session can be accepted.
    `allow_anonymous` also accepts an anonymous session, whose claims have no "sub". The
    constructor raises ValueError for an invalid argument.
    """

    def __init__(
        self, jwks_url, issuer, audience, *, allow_anonymous=False, clock_tolerance_s=0, keys_max_age_s=30
    ):
        if not re.match(r"https://|http://(localhost|127\.0\.0\.1|\[::1\])(:\d+)?/", jwks_url):
            raise ValueError("jwks_url must be an https URL, or an http URL on a loopback address")
        if not issuer or not audience:
            raise ValueError("issuer and audience must not be empty")
        if not 0 <= clock_tolerance_s <= 1:
            raise ValueError(f"clock_tolerance_s must be from 0 to 1, got {clock_tolerance_s}")
        if not 0 <= keys_max_age_s <= 600:
            raise ValueError(f"keys_max_age_s must be from 0 to 600, got {keys_max_age_s}")
        self._url = urlsplit(jwks_url)
        self._expected = {"algorithms": ["EdDSA"], "issuer": issuer, "audience": audience}
        self._allows_anonymous = allow_anonymous
        self._tolerance_s = clock_tolerance_s
        self._keys_max_age_s = keys_max_age_s
        self._fetched = ({}, -math.inf)
        self._failed_at = -math.inf
        self._fetching = threading.Lock()

    def verify(self, assertion) -> Verification:
        """Verifies the header's value. Blocks if the public keys have to be fetched."""
        if not isinstance(assertion, str) or assertion == "":
            return Verification("invalid", "no-assertion")
        try:
            header = jwt.get_unverified_header(assertion)
            is_ours = (header.get("alg"), header.get("typ")) == ("EdDSA", TYPE)
            key = self._key(header.get("kid")) if is_ours else None
            if key is None:
                return Verification("invalid", "refused")
            # PyJWT drops the fraction of `exp`, so the times are checked below.
            options = {"require": ["iat", "exp", "sid"], "verify_exp": False, "verify_iat": False}
            claims = jwt.decode(assertion, key, options=options, **self._expected)
        except _KeysUnavailable:
            return Verification("unavailable", "keys")
        except (jwt.PyJWTError, ValueError, RecursionError):
            return Verification("invalid", "refused")
        now = time.time()
        if now >= claims["exp"] + self._tolerance_s:
            return Verification("invalid", "expired")
        if claims["iat"] > now + SKEW_MAX_S:
            return Verification("unavailable", "clock")
        if not claims.get("sub") and not self._allows_anonymous:
            return Verification("invalid", "anonymous")
        return Verification("valid", claims=claims)

    def _key(self, kid):
        if self._is_due(kid):
            with self._fetching:
                if self._is_due(kid):
                    self._fetch()
        return self._fetched[0].get(kid)

    def _is_due(self, kid):
        keys, fetched_at = self._fetched
        age_s = time.monotonic() - fetched_at
        return age_s >= self._keys_max_age_s or (kid not in keys and age_s >= COOLDOWN_S)

    def _fetch(self):
        """Fetches the public keys, without following redirects or using proxy variables."""
        url, asked_at = self._url, time.monotonic()
        if asked_at < self._failed_at + COOLDOWN_S:
            raise _KeysUnavailable
        connect = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
        try:
            with closing(connect(url.netloc, timeout=FETCH_TIMEOUT_S)) as connection:
                connection.request("GET", url._replace(scheme="", netloc="").geturl())
                response = connection.getresponse()
                if response.status != 200:
                    raise OSError(f"status {response.status}")
                published = jwt.PyJWKSet.from_json(response.read(KEYS_BYTES_MAX))
        except Exception as error:
            self._failed_at = time.monotonic()
            raise _KeysUnavailable from error
        self._fetched = ({key.key_id: key.key for key in published.keys}, asked_at)
