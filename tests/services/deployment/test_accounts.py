"""Which IDs an application's new user gets."""

from pcsx.shell.services.deployment.staging import NEW_IDS, list_candidate_ids


def test_users_begin_with_different_ids_and_can_get_any():
    candidates = [list_candidate_ids(user) for user in ("shop", "wiki", "mail")]
    assert len({ids[0] for ids in candidates}) == 3
    assert all(sorted(ids) == list(NEW_IDS) for ids in candidates)
