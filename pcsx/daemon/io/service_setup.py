"""Reads the certificates and the free space that the start checks need."""

import os
import re
import ssl
import time
from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine.needs import Unmet

RUN_DIRECTORY: Final = "/run"
_CERTIFICATE_BYTES: Final = 1 << 16
_PEM_CERTIFICATE: Final = re.compile(
    rb"(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----"
)


def has_expired(path: str) -> bool:
    """Return whether the first certificate in the file *path* has expired."""
    if not os.path.isfile(path):
        return False

    from cryptography import x509  # only a readiness fork needs it, and the brain stays smaller

    try:
        with open(path, "rb") as file:
            pem = _PEM_CERTIFICATE.search(file.read(_CERTIFICATE_BYTES))
        certificate = x509.load_pem_x509_certificate(pem[0] if pem else b"")
    except OSError, ValueError:
        return False  # the server's own test reports that
    return certificate.not_valid_after_utc.timestamp() < time.time()


def check_key_pair(certificate: str, key: str) -> Iterator[Unmet]:
    """Require that OpenSSL can load the file *certificate* with the private key in *key*."""
    unchecked = Unmet(f"its certificate {certificate} was not checked", is_unknown=True)
    # The server's own configuration test reports missing files. A path that is missing here may
    # also contain a variable or name a hardware token.
    if not (os.path.isfile(certificate) and os.path.isfile(key)):
        yield unchecked
        return

    def refuse_passphrase() -> str:
        raise PermissionError  # otherwise OpenSSL would prompt for it

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.set_ciphers("DEFAULT:@SECLEVEL=0")  # the server might accept keys that Python rejects
    try:
        context.load_cert_chain(certificate, key, refuse_passphrase)
    except ssl.SSLError as error:
        is_mismatch = re.search("MISMATCH|NO_CERTIFICATE_ASSIGNED", str(error))
        problem = (
            "does not match its key"
            if is_mismatch
            else "is invalid, or there is a problem with its key"
        )
        yield Unmet(f"the certificate {certificate} {problem} {key}")
    except OSError:
        yield unchecked


def is_run_directory_full() -> bool:
    """Return whether no pid file or socket can be written."""
    try:
        usage = os.statvfs(RUN_DIRECTORY)
    except OSError:
        return False
    return bool(usage.f_blocks and not usage.f_bfree) or bool(usage.f_files and not usage.f_ffree)
