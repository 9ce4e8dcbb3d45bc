"""Servers for restic's repositories, in a test's network namespace."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.waiting import until

REST_PORT: Final = 8000
SSH_PORT: Final = 2222


@contextmanager
def _serving(namespace: str, port: int, *argv: str | Path) -> Iterator[subprocess.Popen[bytes]]:
    inside = ("ip", "netns", "exec", namespace)

    def is_listening() -> bool:
        return bool(subprocess.check_output([*inside, "ss", "-Hltn", f"sport = {port}"]))

    with subprocess.Popen([*inside, *argv]) as server:
        try:
            until(is_listening, 120, f"{argv[0]} is listening")
            yield server
        finally:
            server.kill()


def rest_server(namespace: str, address: str, directory: Path):
    """Serve rest:http://ADDRESS:8000/NAME from *directory*."""
    directory.mkdir(exist_ok=True)
    options = ("--quiet", "--config=/dev/null", f"--addr={address}:{REST_PORT}")
    return _serving(namespace, REST_PORT, "rclone", "serve", "restic", *options, directory)


def sftp_server(namespace: str, address: str, directory: Path):
    """Serve SFTP for the private key in *directory*, which is also the host's."""
    key = directory / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    Path("/run/sshd").mkdir(exist_ok=True)

    settings = (
        f"ListenAddress {address}:{SSH_PORT}",
        f"HostKey {key}",
        f"AuthorizedKeysFile {key}.pub",
        "StrictModes no",
        "PidFile none",
        "Subsystem sftp internal-sftp",
        "ForceCommand internal-sftp",
    )
    (directory / "sshd_config").write_text("\n".join(settings))
    return _serving(namespace, SSH_PORT, "/usr/sbin/sshd", "-D", "-f", directory / "sshd_config")


def describe_ssh_client(address: str) -> str:
    """Return the configuration for the host `vault`, with the key in /root/vault.key."""
    return (
        f"Host vault\nHostName {address}\nPort {SSH_PORT}\nIdentityFile /root/vault.key\n"
        "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\n"
    )
