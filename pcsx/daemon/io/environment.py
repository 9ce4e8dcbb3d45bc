"""Environment variables that an administrator sets for all agents, such as proxies.

Agents get all variables in `/etc/default/pcsx` and `/etc/sysconfig/pcsx`, except the daemon's own
settings (PCSX_...). From the daemon's environment they get only the names in `PASSED`, so an agent
behaves the same however the daemon was started.
"""

import re
import sys
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from pcsx.agents.invoke import Pairs
from pcsx.errors import Failed
from pcsx.text.saved_text import text_of

FILES: Final = ("/etc/default/pcsx", "/etc/sysconfig/pcsx")
PASSED: Final = re.compile(
    "(http|https|ftp|all|no)_proxy|(HTTP|HTTPS|FTP|ALL|NO)_PROXY"
    "|SSL_CERT_FILE|SSL_CERT_DIR|REQUESTS_CA_BUNDLE|CURL_CA_BUNDLE|KUBECONFIG"
    "|(AWS|AZURE|ARM|GOOGLE|CLOUDSDK|GCE|OS|OCI|IBMCLOUD|ALIBABA_CLOUD|ALIYUN)_[A-Z0-9_]+"
)
_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_ESCAPED: Final = re.compile(r'\\(["\\`$])')


def read(environment: Mapping[str, str], files: Iterable[str] = FILES) -> Pairs:
    """Return the agents' variables from *environment* and *files*. The files take precedence."""
    variables = {name: value for name, value in environment.items() if PASSED.fullmatch(name)}
    for file in files:
        try:
            variables.update(parse(text_of(Path(file).read_bytes(), file, "surrogateescape")))
        except OSError:
            continue  # the files are optional, as for systemd
        except Failed as error:
            print(f"{error}, so agents do not get its variables", file=sys.stderr)
    return tuple(sorted(pair for pair in variables.items() if not pair[0].startswith("PCSX_")))


def parse(text: str) -> dict[str, str]:
    """Return the variables in *text*, which has the format of systemd's `EnvironmentFile`."""
    variables: dict[str, str] = {}
    for line in text.replace("\\\n", "").splitlines():
        name, equals, value = line.strip().partition("=")
        name = name.removeprefix("export ").strip()
        if not equals or _NAME.fullmatch(name) is None:
            continue  # a comment, or a line that systemd ignores
        variables[name] = _unquote(value.strip())
    return variables


def _unquote(value: str) -> str:
    if len(value) >= 2 and value[0] == value[-1] == "'":
        return value[1:-1]
    if len(value) >= 2 and value[0] == value[-1] == '"':
        return _ESCAPED.sub(r"\1", value[1:-1])
    return value
