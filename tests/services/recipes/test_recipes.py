"""Recipes take their defaults from the nodes, and report what a node lacks and how to fix it."""

import pytest

from pcsx.errors import Failed, Refused, Severity
from pcsx.protocol import RunAgent
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.shell.agents.machine_facts import local_facts
from pcsx.shell.agents.runs import run_without_daemon
from tests.services.recipes.recipes_support import DEBIAN, machine, render, resolve, surveyed
from tests.shell.support import Shell

DATA = "/var/lib/postgresql/17/main"
ETC = "/etc/postgresql/17/main"
POSTGRESQL = DEBIAN | {
    ETC: "",
    f"{ETC}/postgresql.conf": (
        f"hba_file = '{ETC}/pg_hba.conf'  # rules\nport = 5433\ninclude_dir = 'conf.d'\n"
        "unix_socket_directories = '/var/run/postgresql, /tmp'"
    ),
    f"{ETC}/conf.d/a.conf": "listen_addresses = '*'",
    f"{ETC}/pg_hba.conf": "host replication all samenet scram-sha-256",
    f"{DATA}/PG_VERSION": "17",
    f"{DATA}/global/pg_control": "first",
    "/usr/lib/postgresql/17/bin/pg_ctl": "",
}


@pytest.mark.parametrize(
    ("release", "config", "fix"),
    [
        ("ID=ubuntu\nID_LIKE=debian", "/etc/apache2/apache2.conf", "apt install apache2"),
        ('ID="rocky"\nID_LIKE="rhel centos"', "/etc/httpd/conf/httpd.conf", "dnf install httpd"),
        ('ID="opensuse-leap"', "/etc/apache2/httpd.conf", "zypper install apache2"),
    ],
)
def test_paths_and_fixes_are_those_of_the_distribution(release: str, config: str, fix: str):
    nodes = [machine(name, {"/etc/os-release": release, "curl": ""}) for name in ("n1", "n2")]
    text, (finding,) = surveyed("web ip=192.0.2.80", *nodes)
    assert f"configfile={config} " in text
    assert (finding.text, finding.force) == (
        "on n1 and n2, Apache is not installed",
        "cannot-start",
    )
    assert finding.hint == f"Run on n1, n2:\n    {fix}"


def test_nodes_that_differ_in_a_default_are_refused_unless_the_value_is_given():
    nodes = [machine("n1", DEBIAN), machine("n2", {"/etc/os-release": "ID=fedora"})]
    assert "differ in configfile" in surveyed("web ip=192.0.2.80", *nodes)[1][0].text
    assert "differ" not in str(surveyed("web ip=192.0.2.80 configfile=/a", *nodes))


def test_node_that_cannot_answer_refuses_the_recipe():
    def refuse(*_: str) -> None:
        raise Failed("it is running a pcsx version older than 0.3")

    _, (finding,) = surveyed("web ip=192.0.2.80", MachineFacts("n1", refuse))
    assert (finding.severity, finding.subject) == (Severity.ERROR, "n1")


def test_findings_before_a_failed_question_are_kept():
    node = machine("n1", DEBIAN)

    def fail(name: str, argument: str = ""):
        raise Failed("the answer is too long")

    node.query = fail
    _, findings = surveyed("web ip=192.0.2.80", node)
    assert "Apache is not installed" in findings[0].text and findings[-1].code == "not-checked"


def test_unit_is_unknown_if_systemd_does_not_answer():
    answers = {"query": {"status": 1, "out": "", "err": "timed out"}, "path": {"kind": "directory"}}
    with pytest.raises(Failed, match="timed out"):
        MachineFacts("n1", lambda question, _: answers[question]).unit("mariadb")


def test_long_answer_arrives_whole_or_not_at_all(tmp_path):
    path = tmp_path / "long.conf"
    node = local_facts()
    path.write_text("".join(f"setting-{number} = a value\n" for number in range(5000)))
    assert len(node.lines(str(path))) == 5000
    path.write_text("a\n" * 600_000)
    with pytest.raises(Failed, match="larger than"):
        node.lines(f"{tmp_path}/*.conf")


@pytest.mark.parametrize(
    ("listen", "port"),
    [("80", "80"), ("127.0.0.1:81\nListen 192.0.2.80:443 https", "443"), ("192.0.2.1:80", "")],
)
def test_apache_is_checked_only_where_it_listens(listen: str, port: str):
    node = machine("n1", DEBIAN | {"/etc/apache2/ports.conf": f"Listen {listen}"})
    text, _ = surveyed("web ip=192.0.2.80", node)
    assert f"http://192.0.2.80:{port}/" in text if port else "pcsx-check" not in text


@pytest.mark.parametrize(
    ("frontend", "check"),
    [
        ("bind :81\nmonitor-uri /up", "http://192.0.2.80:81/up "),
        ("bind *:443 ssl crt x\nmonitor-uri /up", "tcp://192.0.2.80:443 "),
        ("bind :81\nmonitor-uri /up\nmonitor fail if dead", "tcp://192.0.2.80:81 "),
        ("bind 127.0.0.1:9\nmonitor-uri /up\nlisten b\nbind 192.0.2.80:25", "tcp://192.0.2.80:25 "),
    ],
)
def test_the_check_of_haproxy_does_not_depend_on_its_backends(frontend: str, check: str):
    files = {"haproxy": "", "/etc/haproxy/haproxy.cfg": f"global\nfrontend a\n{frontend}"}
    text, findings = surveyed("haproxy ip=192.0.2.80", machine("n1", files))
    assert check in text and not findings


def test_pgsql_gets_debian_s_layout_and_stays_on_its_nodes():
    text, findings = surveyed("pgsql ip=192.0.2.81 nodes=n1,n2", machine("n1", POSTGRESQL))
    assert not findings
    for part in (
        f"pgdata={DATA} ",
        f"config={ETC}/postgresql.conf ",
        "socketdir=/var/run/postgresql ",
        "node_list=n1 n2 ",
        "pgport=5433",
        "logfile=/var/log/postgresql/",
        "clone-max=2",
        "location x-nodes x resource-discovery=never",
        "pcsx-skip-checks=agent",
    ):
        assert part in text


@pytest.mark.parametrize(
    ("words", "files", "options", "fault"),
    [
        ("virtual-ip ip=192.0.2.1", {}, {}, "own address"),
        ("virtual-ip ip=198.51.100.1", {}, {}, "no interface is in the same subnet"),
        ("virtual-ip ip=192.0.2.300", {}, {}, "not an IP address"),
        ("filesystem device=/dev/a directory=/srv", {}, {}, "/dev/a does not exist"),
        ("filesystem device=/dev/a directory=/srv", {"/dev/a": "TYPE=ext4"}, {}, "ext4, not xfs"),
        ("filesystem device=a:/b directory=/srv", {"/etc/fstab": "a /srv/ xfs rw"}, {}, "at boot"),
        ("gfs2 device=/dev/a directory=/srv", {"/dev/a": ""}, {}, "does not contain a file system"),
        ("gfs2 vg=a lv=b directory=/srv", {}, {"enabled": "dlm"}, "disable --now dlm"),
        ("gfs2 vg=a lv=b directory=/srv", {}, {"mount": "/srv"}, "umount /srv"),
        (
            "pgsql ip=192.0.2.81 nodes=n1",
            POSTGRESQL | {f"{ETC}/pg_hba.conf": ""},
            {},
            "replication",
        ),
    ],
)
def test_a_recipe_names_what_a_node_lacks(words: str, files: dict, options: dict, fault: str):
    _, findings = surveyed(words, machine("n1", files, **options))
    assert any(fault in f"{f.text} {f.hint}" for f in findings if f.severity is Severity.ERROR)


def test_pgsql_refuses_databases_that_are_not_copies_of_one():
    other = machine("n2", POSTGRESQL | {f"{DATA}/global/pg_control": "second"})
    _, (finding,) = surveyed("pgsql ip=192.0.2.81 nodes=n1,n2", machine("n1", POSTGRESQL), other)
    assert finding.text.endswith("not replicas of the same database: first on n1, second on n2")


def test_the_agent_reads_facts_and_runs_nothing_that_the_caller_names(tmp_path):
    (tmp_path / "a.conf").write_text("# port = 1\n Port = '2' # two\n")
    node = local_facts()
    assert node.settings(f"{tmp_path}/*.conf", "port") == ["2"]
    for query in (("touch", f"{tmp_path}/made"), ("unit", "--version")):
        with pytest.raises(Failed, match="invalid query"):
            node.query(*query)
    params = (("question", "lines"), ("about", f"{tmp_path}/a.conf"))
    assert not run_without_daemon(RunAgent("ocf:pcsx:facts", "monitor", "x", params))["stdout"]


@pytest.mark.parametrize("words", ["virtual-ip id=a ip=192.0.2.9", "active-passive services=a"])
def test_a_recipe_refuses_unknown_nodes(shell: Shell, words: str):
    ran = shell(f"recipe run {words} nodes=n1,n77")
    assert ran.status == 1 and "n77" in ran.err


@pytest.mark.slow
def test_a_repeated_recipe_leaves_out_a_check_that_is_not_there(shell: Shell):
    recipe = "recipe run web id=a ip=192.0.2.80 port=80 --idempotent --force"
    shell.must(recipe, "resource check remove a-server 1")
    before = shell.path.read_bytes()
    shell.must(recipe)
    assert shell.path.read_bytes() == before
    shell.must(f"{recipe} --update")
    assert "pcsx-check-1" in shell("configure show").out


@pytest.mark.parametrize(
    ("words", "value"),
    [
        ("nfs ip=192.0.2.9 device=/dev/a directory=/srv clients=*", "*"),
        ("nfs ip=192.0.2.9 device=/dev/a directory=/srv clients=*.example.com", "*.example.com"),
        ("filesystem directory=/srv device=UUID=0a-1b", "/dev/disk/by-uuid/0a-1b"),
        ("gfs2 directory=/srv device=LABEL=prod:data", "/dev/disk/by-label/prod:data"),
        ("postgresql ip=192.0.2.9 data=~/db", "~/db"),
        ("web ip=192.0.2.9 statusurl=http://[::1]/s?auto&a=b", "http://[::1]/s?auto&a=b"),
        ("vm config=/a hypervisor=qemu:///system?socket=/s", "qemu:///system?socket=/s"),
        ("haproxy ip=192.0.2.9 port=80 uri=/up?full=1", "http://192.0.2.9:80/up?full=1"),
    ],
)
def test_valid_value_reaches_the_configuration_as_text(words: str, value: str):
    elements = resolve(words)[0].build_all()
    stored = [inner.get("value") for element in elements for inner in element.walk()]
    assert value in [text.partition(" ")[0] for text in stored]


@pytest.mark.parametrize(
    ("name", "key", "text"),
    [
        ("nfs", "clients", '*" x="'),
        ("nfs", "clients", "$(id)"),
        ("web", "statusurl", "a?b c"),
        ("web", "statusurl", "a;b"),
        ("redis", "config", "/a&b"),
        ("galera", "data", "~/db"),
        ("filesystem", "device", "UUID=../x"),
        ("filesystem", "directory", "/srv/*"),
    ],
)
def test_value_with_syntax_is_refused(name: str, key: str, text: str):
    with pytest.raises(Refused, match=f"{key}=.* cannot have"):
        resolve(name, **{key: text})


def test_default_of_a_node_with_syntax_is_refused():
    node = machine("n1", {})
    node.output = lambda *_: "--datadir=/my data"
    with pytest.raises(Refused, match="default data="):
        surveyed("galera nodes=n1", node)


@pytest.mark.parametrize("command", ["resource create a", "apply"])
def test_systemd_target_is_refused_with_the_reason(shell: Shell, tmp_path, command: str):
    (tmp_path / "a.crm").write_text("primitive a systemd:app.target")
    ran = shell(command, f"{tmp_path}/a.crm" if command == "apply" else "systemd:app.target")
    assert ran.status == 1 and "stays active when its services fail" in ran.err


@pytest.mark.slow
def test_redis_keeps_the_stock_agent_until_the_user_switches(shell: Shell):
    recipe = "recipe run redis id=a ip=192.0.2.80 --idempotent --force"
    shell.must(f"{recipe} agent=heartbeat encryption=none")
    before = shell.path.read_bytes()
    shell.must(recipe, f"{recipe} --update")
    assert shell.path.read_bytes() == before and shell.at("a-server")["provider"] == "heartbeat"
    assert "only with the stock agent" in shell(f"{recipe} --update agent=pcsx").err
    shell.must(
        "resource update a-server wait_last_known_master= meta pcsx-check-1= pcsx-check-2= --force",
        f"{recipe} --update agent=pcsx",
    )
    assert shell.at("a-server")["provider"] == "pcsx"


@pytest.mark.parametrize(
    ("existing", "agent"), [("other", "ocf:pcsx:virtual-ip"), ("vip", "IPaddr2")]
)
def test_only_a_new_virtual_ip_gets_the_bundled_agent(existing, agent):
    resources = f'<primitive id="{existing}" class="ocf" provider="heartbeat" type="IPaddr2"/>'
    text = render("virtual-ip id=vip ip=192.0.2.9", resources=resources)
    assert text.startswith(f"primitive vip {agent} params ip=192.0.2.9")
