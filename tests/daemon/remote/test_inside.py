"""Calling agents in a container: secrets go by environment, and internal options stay out."""

from pcsx.agents.invoke import Call, Host, invocation_of
from pcsx.daemon.remote.inside import call_inside, host_inside, with_tools_mounted

HOST = Host(node="n1", containers="/state/containers", container_pipes="/run/containers")


def build_invocation(agent: tuple[str, str, str], *params: tuple[str, str]):
    call = Call(agent, "start", "sql:0", params)
    return invocation_of(call, host_inside(HOST, "box-0"))


def test_a_call_names_parameters_and_leaves_their_values_out():
    call = build_invocation(("ocf", "lab", "sql"), ("password", "geheim"))
    inside = call_inside(call, "podman", "box-podman-0", "sql:0", 7, HOST)
    assert "geheim" not in " ".join(inside.argv) and "OCF_RESKEY_password" in inside.argv
    assert dict(inside.env)["OCF_RESKEY_password"] == "geheim"
    agent = "/usr/lib/ocf/resource.d/lab/sql"
    assert inside.argv[-6:] == ("/bin/sh", "/run/pcsx/run", "sql:0", "7", agent, "start")


def test_an_agent_of_our_own_is_run_from_the_tools():
    call = build_invocation(("ocf", "pcsx", "stateful"))
    inside = call_inside(call, "docker", "box-docker-0", "sql", 7, HOST)
    assert inside.argv[-2:] == ("/run/pcsx/stateful.sh", "start")
    assert inside.argv[3:5] == ("docker", "exec")


def test_a_container_gets_tools_and_a_first_process_that_any_image_has():
    options = (
        " -h box-0 -e PCMK_stderr=1 -v /etc/pacemaker/authkey:/etc/pacemaker/authkey"
        " -v /srv:/srv --hosts-entry=ip=box"
    )
    given = (("run_opts", options), ("run_cmd", "/usr/sbin/pacemaker-remoted"))
    start = invocation_of(Call(("ocf", "heartbeat", "podman"), "start", "c", given), HOST)
    env = dict(with_tools_mounted(start, "c", HOST).env)
    assert env["OCF_RESKEY_run_cmd"] == "/bin/sh /run/pcsx/idle"
    assert env["OCF_RESKEY_run_opts"] == (
        "-v /state/containers:/run/pcsx:ro,z -v /run/containers/c:/run/pcsx/io:Z"
        " -h box-0 -e PCMK_stderr=1 -v /srv:/srv"
    )
