"""Runs one scenario: builds its cluster, takes its steps, ends the faults, and judges it."""

import traceback
from random import Random
from typing import Final

from lxml import etree

from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import Scene
from tests.sim.configurations import DB, EXCLUSIVE, POWER, RESOURCES, SECOND, set_meta
from tests.sim.faults import Faults
from tests.sim.judge import Violation
from tests.sim.swarm.features import FEATURES
from tests.sim.swarm.generator import TRAITS
from tests.sim.swarm.recovery import Recovery
from tests.sim.swarm.scenario import Scenario, Step
from tests.sim.swarm.traits import Feature
from tests.sim.swarm.workloads import holds

__all__ = ["EXCLUSIVE", "RESOURCES", "SECOND", "Chaos"]

SET_UP_MS: Final = 60_000


class Chaos:
    """One run of a scenario."""

    def __init__(self, scenario: Scenario) -> None:
        self.scenario = scenario
        self._features = [feature for feature in FEATURES if feature.name in scenario.features]
        self.cluster = _build_cluster(scenario, self._features)
        self.scene = Scene(self.cluster, Random(scenario.seed), scenario.seed)
        self._effective_events: set[str] = set()

    @property
    def occurred(self) -> set[str]:
        """Return the traits that really occurred. A refused command, for example, did not."""
        names = {*self.scenario.features, *self.scenario.faults, *self._effective_events}
        return {name for name in names if TRAITS[name].evidence in ("", *self.cluster.observed)}

    def run(self) -> Cluster:
        """Run to the end. A violation is raised with the last lines of the trace."""
        try:
            self._start()
            for step in self.scenario.steps:
                self._take_step(step)
            self._finish()
        except Violation:
            raise
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)[-3:]
            where = " < ".join(f"{f.filename.rpartition('/')[2]}:{f.lineno}" for f in frames[::-1])
            text = f"no fault ends a daemon: {type(error).__name__} at {where}: {error}"
            raise Violation(f"{text}\n{self.cluster.tail(80)}") from error
        return self.cluster

    def _start(self) -> None:
        cluster = self.cluster
        for feature in self._features:
            if feature.before_boot is not None:
                feature.before_boot(self.scene)
        if self.scenario.warm_up_ms:
            cluster.boot()
            cluster.run(self.scenario.warm_up_ms)
            return
        faults = cluster.faults
        cluster.faults = Faults()
        cluster.boot()
        self._await_services()
        for feature in self._features:
            if feature.set_up is not None:
                feature.set_up(self.scene)
        self._await_services()
        cluster.faults = faults

    def _await_services(self) -> None:
        cluster = self.cluster
        cluster.run(50)
        cluster.until(
            lambda: cluster.at_rest() and not cluster.judge.services.shortfall(), SET_UP_MS
        )

    def _take_step(self, step: Step) -> None:
        scene = self.scene
        cluster = self.cluster
        event = TRAITS[step.event]
        scene.chance = step.random(self.scenario.seed)
        scene.target = step.target
        scene.reaches_remotes = event.reaches_remotes

        for feature in self._features:
            if feature.before_step is not None:
                feature.before_step(scene, step.number)

        scene.note(f"step {step.number}: {'undo ' if step.is_undo else ''}{step.event}")
        activity = cluster.activity
        if step.is_undo:
            event.undo(scene)
        elif event.act(scene) is not False and cluster.activity != activity:
            self._effective_events.add(event.name)

        for feature in self._features:
            if feature.after_step is not None:
                feature.after_step(scene, step.number)
        wait_ms = step.wait_ms
        cluster.run(wait_ms if isinstance(wait_ms, int) else scene.chance.randint(*wait_ms))

    def _finish(self) -> None:
        scene = self.scene
        judge = self.cluster.judge
        Recovery(scene, [TRAITS[name] for name in self.scenario.traits]).run()
        if scene.is_lost:
            return
        judge.final(holds)
        if key := scene.registers.unexplained():
            judge.fail("S2 linearizable", f"{key}: {scene.registers.history()}")


def _build_cluster(scenario: Scenario, features: list[Feature]) -> Cluster:
    cluster = Cluster(
        scenario.seed,
        faults=Faults(**scenario.faults),
        properties=tuple(pair for feature in features for pair in feature.properties.items()),
        resources=_resources_of(features),
        constraints="".join(feature.constraints for feature in features),
        **{name: value for feature in features for name, value in feature.arguments.items()},
    )
    cluster.keeps_start_records = True
    cluster.judge.exclusive = {*EXCLUSIVE, "app"}
    return cluster


def _resources_of(features: list[Feature]) -> str:
    text = DB + POWER
    for feature in features:
        text = (feature.rewrite(text) if feature.rewrite else text) + feature.resources
    tree = etree.fromstring(f"<resources>{text}</resources>")
    for feature in features:
        for resource, pairs in feature.meta.items():
            for name, value in pairs.items():
                set_meta(tree, resource, name, value)
    return "".join(etree.tostring(element, encoding="unicode") for element in tree)
