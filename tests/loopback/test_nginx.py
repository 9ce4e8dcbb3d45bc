"""With real daemons, nginx and its stock agent: the default operations keep nginx running."""

import os
import shutil
from pathlib import Path

import pytest
from lxml import etree

from tests.loopback.conftest import Daemons
from tests.loopback.procedures_support import done
from tests.ports import free_port
from tests.waiting import until

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(
        os.geteuid() != 0
        or not shutil.which("nginx")
        or not Path("/usr/lib/ocf/resource.d/heartbeat/nginx").exists(),
        reason="needs root, nginx and resource-agents",
    ),
]


def test_nginx_without_an_explicit_monitor_passes_all_of_its_monitors(
    daemons: Daemons, tmp_path: Path
):
    port = free_port()
    config = tmp_path / "nginx.conf"
    config.write_text(
        f"pid {tmp_path}/nginx.pid;\nerror_log {tmp_path}/error.log;\nevents {{}}\n"
        f"http {{\naccess_log off;\nserver {{\nlisten 127.0.0.1:{port};\n}}\n}}\n"
    )
    daemons.start("n1")
    done(daemons, f"cluster setup prod {' '.join(daemons.words('n1'))}")
    done(daemons, "property set stonith-enabled=false")

    def monitor_results() -> list[str]:
        cib = etree.fromstring(daemons.run("n1", "cluster", "cib").stdout.encode())
        results = cib.xpath("//lrm_rsc_op[@interval!='0' and @op-status!='-1']/@rc-code")
        return results if len(results) >= len(cib.xpath("//op[@name='monitor']")) else []

    try:
        done(daemons, f"resource create web ocf:heartbeat:nginx configfile={config} --wait=100")
        until(monitor_results, 60, "every monitor has run")
        assert monitor_results() == ["0"]
    finally:
        daemons.run("n1", "resource", "disable", "web", "--wait=100")
