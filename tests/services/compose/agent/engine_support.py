"""A stand-in for Docker's command line and for the kernel's process table."""

import json
import shutil
import subprocess
from itertools import count
from pathlib import Path

import pytest

from pcsx.common.health import AgentHealth
from pcsx.services.compose.agent import actions, processes
from pcsx.services.compose.agent.engine import Engine, EngineError, EngineOutput

SHOP = {
    "name": "shop",
    "services": {
        "web": {
            "image": "web:1",
            "restart": "always",
            "ports": [{"target": 80, "published": "80", "protocol": "tcp"}],
            "depends_on": {"db": {"condition": "service_started"}},
        },
        "db": {
            "image": "db:1",
            "restart": "unless-stopped",
            "environment": {"DB_PASSWORD": "hunter22"},
            "volumes": [{"type": "volume", "source": "orders", "target": "/data"}],
        },
    },
    "volumes": {"orders": {"name": "shop_orders"}},
}


class FakeDocker:
    """Keeps containers and volumes in memory, and has a clock that only sleeping advances."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.root = root
        self.config = json.loads(json.dumps(SHOP))
        self.images = {"web:1", "db:1"}
        self.containers = {}
        self.volumes = {}
        self.stopped = []
        """The services, in the order in which they were stopped."""
        self.crashes = {}
        """How many more times each service exits right after its start."""
        self.unhealthy = set()
        """The services that no restart makes healthy."""
        self.health = AgentHealth()
        self.unkillable = set()
        self.foreign_users = []
        """The containers of other projects that use the volumes."""
        self.image_volumes = {}
        """The paths that each image declares as volumes."""
        self.networks = set()
        self.has_firewall_rules = True
        self.is_answering = True
        self.can_update = True
        self.now_s = 1000.0
        self.params = {"file": str(root / "compose.yaml"), "project": "shop"}
        self._numbers = count(1)
        self._monkeypatch = monkeypatch

        (root / "compose.yaml").touch()
        (root / "proc").mkdir()
        (root / "daemon.json").write_text(json.dumps({"data-root": str(root)}))
        monkeypatch.setenv("PCSX_RUN_DIR", str(root / "run"))
        monkeypatch.setenv("PCSX_NODE", "n1")
        monkeypatch.setattr(Engine, "run", self._run)
        monkeypatch.setattr("pcsx.services.ocf.tools.publish_health", self._publish_health)
        monkeypatch.setattr("shutil.which", lambda name, **_: name)
        monkeypatch.setattr("time.monotonic", lambda: self.now_s)
        monkeypatch.setattr("time.sleep", self._sleep)
        monkeypatch.setattr(processes, "PROC", root / "proc")
        monkeypatch.setattr(processes, "DAEMON_SETTINGS", root / "daemon.json")
        monkeypatch.setattr(processes, "send_signal", self._signal)

    def act(self, action):
        """Call the agent, and return its exit status."""
        meta = {"CRM_meta_interval": "10000" if action == "monitor" else "0"}
        for name, value in (self.params | meta).items():
            self._monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
        return actions.main("monitor" if action == "probe" else action)

    def up(self, override=None):
        """Create the containers anew. Without an *override*, that is a start by hand."""
        self.containers = {}
        for volume in self.config["volumes"].values():
            if volume["name"] not in self.volumes:
                self.add_volume(volume["name"])

        for name, service in self.config["services"].items():
            merged = service | (override or {}).get(name, {})
            self.containers[name] = {
                "Id": f"{next(self._numbers):064x}",
                "Name": f"/shop-{name}-1",
                "Image": merged["image"],
                "Config": {
                    "Labels": {
                        "com.docker.compose.service": name,
                        "com.docker.compose.project": "shop",
                    },
                    "Env": [
                        f"{key}={text}" for key, text in service.get("environment", {}).items()
                    ],
                },
                "HostConfig": {"RestartPolicy": {"Name": merged.get("restart", "no")}},
                "Mounts": [],
            }
            for mount in service.get("volumes", ()):
                volume = self.config["volumes"].get(mount.get("source"))
                if "source" in mount:
                    self.mount(name, volume["name"] if volume else mount["source"], mount["target"])
            for text in (override or {}).get(name, {}).get("volumes", ()):
                self.mount(name, *text.split(":"))
            self._start(name)

    def set_state(self, name, status, exit_status=0, lifetime_s=3000, health=""):
        self.containers[name]["State"] = {
            "Status": status,
            "ExitCode": exit_status,
            "StartedAt": "2027-01-04T10:00:00.123456789Z",
            "FinishedAt": f"2027-01-04T10:{lifetime_s // 60:02}:{lifetime_s % 60:02}.2Z",
            "Health": {"Status": health},
        }

    def mount(self, name, source, target):
        """Give a container the path or the volume *source*."""
        kind = "bind" if source.startswith("/") else "volume"
        mount = {"Type": kind, "Name": source, "Source": source, "Destination": target, "RW": True}
        self.containers[name]["Mounts"].append(mount)

    def stop_by_hand(self, name):
        self.set_state(name, "exited")
        config = self.root / "containers" / self.containers[name]["Id"] / "config.v2.json"
        config.parent.mkdir(parents=True)
        config.write_text(json.dumps({"Config": {"Labels": {}}, "HasBeenManuallyStopped": True}))

    def add_volume(self, name, options=None):
        directory = self.root / "volumes" / name / "_data"
        directory.mkdir(parents=True, exist_ok=True)
        self.volumes[name] = {
            "Name": name,
            "Driver": "local",
            "Mountpoint": str(directory),
            "Options": options,
        }
        return directory

    def add_process(self, pid, name, project=None):
        """Add a process, in a container of *project* if given. Docker has lost track of `?`."""
        id = f"{pid:064x}"
        scope = f"docker-{id}.scope" if project else f"{name}.service"
        directory = self.root / "proc" / str(pid)
        directory.mkdir()
        (directory / "cmdline").write_text(f"{name}\0")
        (directory / "comm").write_text(f"{name}\n")
        (directory / "status").write_text(f"Name:\t{name}\nState:\tS\nThreads:\t1\n")
        (directory / "cgroup").write_text(f"0::/system.slice/{scope}\n")

        if project and project != "?":
            config = self.root / "containers" / id / "config.v2.json"
            config.parent.mkdir(parents=True)
            labels = {"com.docker.compose.project": project}
            config.write_text(json.dumps({"Config": {"Labels": labels}}))

    @property
    def pids(self):
        return sorted(int(path.name) for path in (self.root / "proc").iterdir())

    @property
    def running(self):
        states = {name: entry["State"]["Status"] for name, entry in self.containers.items()}
        return sorted(name for name, state in states.items() if state == "running")

    @property
    def policies(self):
        return {entry["HostConfig"]["RestartPolicy"]["Name"] for entry in self.containers.values()}

    def _publish_health(self, _resource, health):
        self.health = health

    def _sleep(self, seconds):
        self.now_s += seconds

    def _signal(self, pids, number):
        if number == 9:
            for pid in pids:
                shutil.rmtree(self.root / "proc" / str(pid))

    def _start(self, name):
        if self.crashes.get(name):
            self.crashes[name] -= 1
            self.set_state(name, "exited", 1, lifetime_s=1)
        else:
            self.set_state(name, "running", health="unhealthy" if name in self.unhealthy else "")

    def _run(self, argv, **_):
        if argv[0].startswith("iptables"):
            rules = "-N DOCKER\n-A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER\n"
            return EngineOutput(0, rules if self.has_firewall_rules else "", "")
        if argv[0] == "systemctl":
            self.has_firewall_rules = argv[1:] == ["restart", "--", "dockerd.service"]
            return EngineOutput(0, "", "")
        if argv[0] not in ("docker", "podman"):
            result = subprocess.run(argv, capture_output=True, text=True, check=False)
            return EngineOutput(result.returncode, result.stdout, result.stderr)
        if "config" in argv:
            return EngineOutput(
                0 if self.config else 1, json.dumps(self.config), "line 3: hunter22"
            )
        if not self.is_answering:
            raise EngineError("docker has not responded in time")

        answer = self._answer(list(argv[1:]))
        return EngineOutput(int(answer is None), answer or "", "")

    def _answer(self, words):
        """Return the output of a command; None if it fails."""
        names = [name for name, entry in self.containers.items() if entry["Id"] in words]
        match words:
            case ["compose", *_, override, "up", "-d", _, _]:
                self.up(json.loads(Path(override).read_text())["services"])
            case ["ps", *_, "volume=shop_orders"] if self.foreign_users:
                return "\n".join(self.foreign_users)
            case ["ps", *_]:
                return "\n".join(entry["Id"] for entry in self.containers.values())
            case ["container", "inspect", template, *_] if template.startswith("--format"):
                return " ".join(["true"] * len(self.running) + [*self.policies])
            case ["network", "inspect", "--", network]:
                return "[]" if network in self.networks else None
            case ["container", "inspect", *_]:
                return json.dumps([self.containers[name] for name in names])
            case ["image", "inspect", "--", *images]:
                entries = [*map(self._describe_image, images)]
                return json.dumps(entries) if self.images.issuperset(images) else None
            case ["update", *_] if not self.can_update:
                return None
            case ["logs", *_]:
                return "cannot log in with hunter22\n"
            case ["volume", verb, *arguments]:
                return self._answer_volume(verb, arguments)
            case [verb, *_]:
                for name in names:
                    self._change(verb, name)
        return ""

    def _describe_image(self, image):
        volumes = {path: {} for path in self.image_volumes.get(image, ())}
        return {"Id": image, "RootFS": {"Layers": [image]}, "Config": {"Volumes": volumes}}

    def _change(self, verb, name):
        if verb == "update":
            self.containers[name]["HostConfig"]["RestartPolicy"]["Name"] = "no"
        elif verb == "start":
            self._start(name)
        elif verb == "rm":
            del self.containers[name]
        elif name not in self.unkillable:
            self.stopped.append(name)
            self.set_state(name, "exited")

    def _answer_volume(self, verb, arguments):
        if verb == "create":
            options = [word[6:].partition("=")[::2] for word in arguments if word[:6] == "--opt="]
            self.add_volume(arguments[-1], dict(options))
        elif verb == "rm":
            shutil.rmtree(Path(self.volumes.pop(arguments[0])["Mountpoint"]).parent)
        elif verb == "inspect":
            volumes = [self.volumes.get(name) for name in arguments]
            return json.dumps(volumes) if all(volumes) else None
        return "\n".join(self.volumes)


@pytest.fixture
def docker(tmp_path, monkeypatch):
    return FakeDocker(tmp_path, monkeypatch)
