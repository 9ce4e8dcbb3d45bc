"""The order of the steps, and what happens when one fails. Machine tests use the real kernel."""

import errno
import os
from pathlib import Path

import pytest

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent import encryption
from pcsx.services.volume.agent.encryption import MirrorLink, protect, unprotect
from pcsx.system import agent_key

N1 = MirrorLink("shop", 7800, "n1", "192.0.2.1", "n2", "192.0.2.2")
N2 = MirrorLink("shop", 7800, "n2", "192.0.2.2", "n1", "192.0.2.1")


class Kernel:
    """Stands in for `Ipsec`."""

    def __init__(self) -> None:
        self.policies = set()
        self.associations = {}
        self.keys = []
        self.list_policies = lambda: set(self.policies)
        self.add_policy = self.policies.add
        self.delete_policy = self.policies.remove
        self.list_associations = lambda: dict(self.associations)
        self.delete_association = self.associations.pop

    def add_association(self, association, key, port) -> None:
        self.associations[association] = 0
        self.keys.append(key)


def failing(number: int):
    def fail(*_):
        raise OSError(number, os.strerror(number))

    return fail


@pytest.fixture
def kernel(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Kernel:
    """The kernel of n1, whose peer has published its offer."""
    offers = {}
    agent_key.write(str(tmp_path), b"1" * 32)
    monkeypatch.setenv("PCSX_RUN_DIR", str(tmp_path))
    monkeypatch.setattr(encryption, "RUN_DIRECTORY", str(tmp_path))
    monkeypatch.setattr(encryption, "hold_socket", lambda *_: 1)
    monkeypatch.setattr(encryption, "release_socket", lambda _: None)
    monkeypatch.setattr(encryption, "discard_unsent_data", lambda _: None)
    monkeypatch.setattr(encryption, "close_port", lambda _: None)
    monkeypatch.setattr(encryption, "open_port", lambda _: None)
    monkeypatch.setattr(encryption, "wake_peers", lambda: None)
    monkeypatch.setattr(encryption, "_read_offers", lambda _: dict(offers))

    def become(node: str) -> Kernel:
        kernel = Kernel()
        monkeypatch.setattr(encryption, "Ipsec", lambda _: kernel)
        monkeypatch.setattr(encryption, "_DIRECTORY", str(tmp_path / node))
        monkeypatch.setattr(encryption, "publish_attribute", lambda _, v: offers.update({node: v}))
        return kernel

    become("n2")
    protect(N2)
    return become("n1")


def test_port_is_protected_without_a_peer_and_stays_so_for_a_former_one(kernel: Kernel):
    alone = N1._replace(peer="", peer_address="")
    assert not protect(alone).has_keys
    assert len(kernel.policies) == 2

    protect(N1)
    assert len(kernel.associations) == 2

    protect(alone)
    assert len(kernel.policies) == 4
    assert not kernel.associations


def test_key_is_not_installed_again_after_a_call_that_was_killed(kernel: Kernel):
    protect(N1._replace(peer="", peer_address=""))
    add_association = kernel.add_association

    def add_and_die(*arguments) -> None:
        add_association(*arguments)
        raise KeyboardInterrupt

    kernel.add_association = add_and_die
    with pytest.raises(KeyboardInterrupt):
        protect(N1)

    kernel.add_association = add_association
    kernel.associations.clear()
    protect(N1)
    assert len(set(kernel.keys)) == len(kernel.keys) == 3


@pytest.mark.parametrize(
    ("number", "text"),
    [(errno.EPROTONOSUPPORT, "encryption=none"), (errno.EEXIST, "another IPsec policy")],
)
def test_port_that_cannot_be_protected_is_refused(kernel: Kernel, number: int, text: str):
    kernel.add_policy = failing(number)
    with pytest.raises(ActionFailed, match=text):
        protect(N1)


def test_missing_cipher_is_reported_and_the_port_stays_closed(kernel: Kernel):
    kernel.add_association = failing(errno.ENOSYS)
    assert "gcm" in protect(N1).fault
    assert len(kernel.policies) == 4


def test_port_that_stays_open_to_local_users_is_reported(kernel: Kernel, monkeypatch):
    monkeypatch.setattr(encryption, "close_port", failing(errno.ENOMEM))
    assert "this node's users" in protect(N1).fault
    assert len(kernel.associations) == 2


def test_kernel_without_nftables_is_a_fault_unless_its_users_are_trusted(
    kernel: Kernel, monkeypatch, tmp_path: Path
):
    monkeypatch.setattr(encryption, "TRUST_FILE", str(tmp_path / "trusted"))
    monkeypatch.setattr(encryption, "close_port", failing(errno.EOPNOTSUPP))
    monkeypatch.setattr(encryption, "check_filter", failing(errno.EOPNOTSUPP))
    monkeypatch.setattr(kernel, "delete_association", lambda _: None)
    assert "no nftables" in protect(N1).fault
    with pytest.raises(ActionFailed, match="no nftables"):
        encryption.check_kernel("shop", N1.address)

    # The kernel is asked only once.
    monkeypatch.setattr(encryption, "close_port", failing(errno.ENOMEM))
    assert "no nftables" in protect(N1).fault

    (tmp_path / "trusted").touch()
    assert not protect(N1).fault
    encryption.check_kernel("shop", N1.address)


def test_node_without_a_cluster_key_drops_its_keys(kernel: Kernel, tmp_path: Path):
    protect(N1)
    agent_key.remove(str(tmp_path))
    assert "no key" in protect(N1).fault
    assert kernel.policies and not kernel.associations


def test_policies_stay_while_a_closed_connection_could_send(kernel: Kernel, monkeypatch):
    protect(N1)
    monkeypatch.setattr(encryption, "discard_unsent_data", failing(errno.EOPNOTSUPP))
    unprotect("shop")
    assert kernel.policies and not kernel.associations

    unprotect("shop", allows_clear_text=True)
    assert not kernel.policies
