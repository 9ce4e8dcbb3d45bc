"""The web UI's self-signed TLS certificate, which users verify by its fingerprint."""

import ssl
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from pcsx.errors import Failed
from pcsx.system.certificates import generate_certificate
from pcsx.system.files import write_atomically

LIFETIME_DAYS: Final = 825
"""Lifetime in days; browsers do not accept longer ones."""
RENEW_DAYS: Final = 30


def server_context(directory: Path, name: str, now: datetime) -> tuple[ssl.SSLContext, str]:
    """Return the TLS context of a server on the host *name*, and its certificate's fingerprint.

    Key and certificate are stored in *directory*, so that a browser needs to trust them only once.
    """
    file = directory / "server.pem"
    try:
        if not file.exists() or _expires_soon(file.read_bytes(), now):
            start = now - timedelta(days=1)
            end = now + timedelta(days=LIFETIME_DAYS)
            write_private(file, generate_certificate(f"pcsx on {name}", name, start, end))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = ssl.TLSVersion.TLSv1_2
        context.load_cert_chain(file)
        digest = x509.load_pem_x509_certificate(file.read_bytes()).fingerprint(hashes.SHA256())
    except (OSError, ValueError) as error:
        raise Failed(f"cannot use the certificate in {file}: {error}", f"rm {file}") from error
    return context, digest.hex(":").upper()


def _expires_soon(pem: bytes, now: datetime) -> bool:
    certificate = x509.load_pem_x509_certificate(pem)
    return certificate.not_valid_after_utc - now < timedelta(days=RENEW_DAYS)


def write_private(file: Path, data: bytes) -> None:
    """Replace *file* by one with *data* that only this user can read."""
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomically(file, data)
