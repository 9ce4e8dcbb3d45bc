"""Makes a Python refuse what is not approved in FIPS mode. Put this folder on PYTHONPATH.

Python keeps its own BLAKE2 and MD5 under OpenSSL's FIPS provider, so it hides their use.
"""

import hashlib
import hmac
import sys
from importlib.machinery import PathFinder

_hmac_digest = hmac.digest
_hmac_init = hmac.HMAC.__init__


def _refuse(*_arguments, **_options):
    raise ValueError("[digital envelope routines] unsupported")


def _only_for_checksums(constructor):
    def construct(*arguments, usedforsecurity=True, **options):
        if usedforsecurity:
            _refuse()
        return constructor(*arguments, usedforsecurity=False, **options)

    return construct


def _check_key(key):
    return key if len(key) >= 14 else _refuse()


hashlib.blake2s = _only_for_checksums(hashlib.blake2s)
hashlib.blake2b = _only_for_checksums(hashlib.blake2b)
hashlib.md5 = _only_for_checksums(hashlib.md5)
hmac.digest = lambda key, *rest: _hmac_digest(_check_key(key), *rest)
hmac.HMAC.__init__ = lambda self, key, *rest, **more: _hmac_init(
    self, _check_key(key), *rest, **more
)


def _restrict_x25519(module):
    module.X25519PrivateKey.from_private_bytes = module.X25519PublicKey.from_public_bytes = _refuse


def _restrict_aead(module):
    module.ChaCha20Poly1305 = type("ChaCha20Poly1305", (), {"__init__": _refuse})


class _RestrictingFinder:
    """Restricts modules of `cryptography` when they are imported, which most commands never do."""

    @staticmethod
    def find_spec(name, path, _target=None):
        restrict = {
            "cryptography.hazmat.primitives.asymmetric.x25519": _restrict_x25519,
            "cryptography.hazmat.primitives.ciphers.aead": _restrict_aead,
        }.get(name)
        if restrict is None:
            return None
        spec = PathFinder.find_spec(name, path)
        execute = spec.loader.exec_module
        spec.loader.exec_module = lambda module: (execute(module), restrict(module))
        return spec


sys.meta_path.insert(0, _RestrictingFinder)
