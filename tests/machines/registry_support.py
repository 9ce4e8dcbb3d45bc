"""Debian's docker-registry on the machines' network, with images of a small shop.

The shop serves /version. It counts the requests for /cgi-bin/order in a file below /data.
"""

import contextlib
import gzip
import hashlib
import http.client
import io
import json
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tests.machines.rig import NET, Machines, inside_of, until

REGISTRY: Final = f"{NET}.254:5000"
IMAGE: Final = f"{REGISTRY}/shop"
TRUST: Final = f"""
sed -i 's|^{{|{{"insecure-registries": ["{REGISTRY}"], |' /etc/docker/daemon.json
mkdir -p /etc/containers/registries.conf.d
printf '[[registry]]\\nlocation="{REGISTRY}"\\ninsecure=true\\n' \\
    >/etc/containers/registries.conf.d/test.conf
"""
"""Lets both engines use the registry without TLS. It must run before Docker starts."""

_ORDER: Final = b"""#!/bin/sh
echo >>/data/orders && sync && printf '\\n:%s\\n' "$(wc -l </data/orders)"
"""
_SERVE: Final = 'trap "exit 0" TERM; echo serving $(cat /www/version); httpd -f -h /www & wait'
_MEDIA: Final = "application/vnd.docker"


class Registry:
    def __init__(self, machines: Machines) -> None:
        self._space = machines.space

    def push(self, tag: str, version: str, command: str = _SERVE) -> None:
        """Give *tag* to an image that serves *version*."""
        layer = _build_layer(version)
        config = {
            "architecture": "amd64",
            "os": "linux",
            "config": {"Env": ["PATH=/bin"], "Cmd": ["sh", "-c", command]},
            "rootfs": {"type": "layers", "diff_ids": [_digest(layer)]},
        }
        manifest = {
            "schemaVersion": 2,
            "mediaType": f"{_MEDIA}.distribution.manifest.v2+json",
            "config": self._upload(json.dumps(config).encode(), "container.image.v1+json"),
            "layers": [self._upload(gzip.compress(layer, 1), "image.rootfs.diff.tar.gzip")],
        }
        body = json.dumps(manifest).encode()
        self._call("PUT", f"/v2/shop/manifests/{tag}", body, manifest["mediaType"])

    def is_up(self) -> bool:
        with contextlib.suppress(OSError):
            self._call("GET", "/v2/")
            return True
        return False

    def _upload(self, blob: bytes, kind: str) -> dict[str, object]:
        location = self._call("POST", "/v2/shop/blobs/uploads/")
        self._call("PUT", f"{location}&digest={_digest(blob)}", blob)
        return {"mediaType": f"{_MEDIA}.{kind}", "size": len(blob), "digest": _digest(blob)}

    def _call(self, method, path, body=b"", kind="application/octet-stream") -> str:
        with contextlib.closing(http.client.HTTPConnection(REGISTRY, timeout=60)) as connection:
            with inside_of(self._space):
                connection.connect()
            connection.request(method, path, body, {"Content-Type": kind})
            response = connection.getresponse()
            assert response.status < 300, response.read()
            return response.getheader("Location", "")


@contextlib.contextmanager
def registry_for(machines: Machines) -> Iterator[Registry]:
    storage = {"filesystem": {"rootdirectory": str(machines.place / "registry")}}
    settings = machines.place / "registry.json"
    settings.write_text(
        json.dumps({"version": 0.1, "storage": storage, "http": {"addr": REGISTRY}})
    )

    argv = ["ip", "netns", "exec", machines.space, "docker-registry", "serve", settings]
    with subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            registry = Registry(machines)
            until(registry.is_up, 60, "the registry is running")
            yield registry
        finally:
            process.kill()


def _digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


def _build_layer(version: str) -> bytes:
    files = {
        "bin/busybox": Path("/bin/busybox").read_bytes(),
        "www/version": version.encode(),
        "www/cgi-bin/order": _ORDER,
    }
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.mode = 0o755
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))

        for name in ("sh", "httpd", "cat", "sleep", "sync", "wc", "false"):
            link = tarfile.TarInfo(f"bin/{name}")
            link.type = tarfile.SYMTYPE
            link.linkname = "busybox"
            archive.addfile(link)
    return layer.getvalue()
