"""A short run of `tests.fuzz.schema`, which compares our schema with Pacemaker's."""

from copy import deepcopy
from random import Random

import pytest
from lxml import etree

from tests.fuzz.schema import THEIRS, good_documents, judge, mutate
from tests.outside import SCHEDULER_CASES, needs_scheduler_cases


@needs_scheduler_cases
@pytest.mark.skipif(not THEIRS.exists(), reason="needs the schema of pacemaker")
def test_our_schema_refuses_and_accepts_the_same_as_pacemakers() -> None:
    schema = etree.RelaxNG(etree.parse(THEIRS))
    documents = list(good_documents(SCHEDULER_CASES / "xml", schema))[::10]
    random = Random(11)
    disagreements = []
    for _ in range(400):
        root = deepcopy(random.choice(documents))
        if found := judge(root, mutate(root, random), schema):
            disagreements.append(found)
    assert disagreements == []
