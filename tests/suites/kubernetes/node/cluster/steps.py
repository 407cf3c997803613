"""Finds the steps: the functions with @step in the folder steps, in the order of its files and their lines."""

import importlib
from collections.abc import Callable
from pathlib import Path

Step = Callable[[], None]
_steps: dict[str, Step] = {}


def step(function: Step) -> Step:
    """A step finds the chart installed, and removes what it makes, so that it can run alone or after any other."""
    name = function.__name__.replace("_", "-")
    assert name not in _steps, f"two steps are named {name}"
    _steps[name] = function
    return function


def select(names: list[str]) -> dict[str, Step]:
    """A name is that of a step, or of a file for all its steps."""
    for path in sorted((Path(__file__).parent.parent / "steps").glob("*.py")):
        importlib.import_module(f"steps.{path.stem}")
    chosen = {} if names else dict(_steps)
    for name in names:
        found = {key: it for key, it in _steps.items() if name == key or it.__module__ == f"steps.{name}"}
        if not found:
            raise SystemExit(f"there is no step {name}; there are: {' '.join(_steps)}")
        chosen.update(found)
    return chosen
