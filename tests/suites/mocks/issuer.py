"""The part of an OpenID Connect provider that signs ID tokens and publishes its key."""

import base64
import json
import subprocess
import time


def openssl(line, given=b""):
    return subprocess.run(["openssl", *line.split()], input=given, capture_output=True, check=True).stdout


def encode(raw):
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")


class Issuer:
    def __init__(self, url):
        # Three small primes are found sooner than two large ones.
        openssl("genrsa -primes 3 -out key.pem 2048")
        modulus = bytes.fromhex(openssl("rsa -in key.pem -noout -modulus").decode().split("=")[1])
        self.url = url
        self.pages = {
            "/.well-known/openid-configuration": {
                "issuer": url,
                "device_authorization_endpoint": f"{url}/device",
                "token_endpoint": f"{url}/token",
                "jwks_uri": f"{url}/keys",
            },
            "/keys": {"keys": [{"kty": "RSA", "kid": "1", "n": encode(modulus), "e": "AQAB"}]},
        }

    def token(self, subject, audience="dfs", is_signed=True, seconds=3600, **more):
        claims = {"iss": self.url, "aud": audience, "sub": subject, "exp": int(time.time()) + seconds, **more}
        text = ".".join(encode(json.dumps(it).encode()) for it in ({"alg": "RS256", "kid": "1"}, claims))
        signature = openssl("dgst -sha256 -sign key.pem", text.encode() if is_signed else b"another text")
        return f"{text}.{encode(signature)}"
