"""Prints a script's `--help`: its docstring, and its steps with the first lines of theirs.

The modules with steps connect to the test cloud when they are imported, so this one parses their source instead. It reads these parts of a
script, in their order:

* functions with the decorator `@step`, and lists whose name ends in `STEPS`;
* `GROUPS`, which maps a name to a list of steps;
* collections such as `HEAT_ONLY`, whose steps are marked "heat only".
"""

import ast
import shutil
import sys
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from itertools import groupby
from pathlib import Path

NAME_WIDTH = 31


@dataclass(frozen=True)
class Step:
    module: str
    name: str
    summary: str


@cache
def parse(module: str) -> ast.Module:
    return ast.parse(Path(__file__).with_name(f"{module}.py").read_text(encoding="utf-8"))


def summary(node: ast.Module | ast.FunctionDef) -> str:
    return (ast.get_docstring(node) or "").partition("\n")[0]


def lookup(module: str, name: str) -> Iterator[Step]:
    """The function with this name, or the steps in the variable."""
    for statement in parse(module).body:
        match statement:
            case ast.FunctionDef() if statement.name == name:
                yield Step(module, name, summary(statement))
            case ast.Assign(targets=[ast.Name(target)], value=value) | ast.AugAssign(target=ast.Name(target), value=value):
                if target == name:
                    yield from evaluate(module, value)
            case ast.ImportFrom(module=str(source), names=aliases) if any(alias.name == name for alias in aliases):
                yield from lookup(source, name)


def evaluate(module: str, expression: ast.expr) -> list[Step]:
    """The steps in an expression. A string stands for the step of that name, and a comprehension for all steps that it iterates over."""
    match expression:
        case ast.Name(name) | ast.Constant(str(name)):
            return list(lookup(module, name))
        case ast.Attribute(ast.Name(source), name):
            return list(lookup(source, name))
        case ast.List(items) | ast.Tuple(items) | ast.Set(items):
            return [step for item in items for step in evaluate(module, item)]
        case ast.BinOp(left, ast.Add(), right):
            return evaluate(module, left) + evaluate(module, right)
        case ast.Starred(inner):
            return evaluate(module, inner)
        case ast.SetComp(generators=[loop]) | ast.GeneratorExp(generators=[loop]) if not loop.ifs:
            return evaluate(module, loop.iter)
    raise ValueError(f"{module}.py:{expression.lineno}: cannot read the steps in {ast.unparse(expression)}")


def describe(script: str, width: int) -> Iterator[str]:
    """The lines of the script's help."""
    steps: list[Step] = []
    groups: dict[str, list[Step]] = {}
    marks: dict[Step, str] = {}
    for statement in parse(script).body:
        match statement:
            case ast.FunctionDef(name, decorator_list=[ast.Name("step")]):
                steps += lookup(script, name)
            case ast.Assign(targets=[ast.Name(name)]) if name.endswith("STEPS"):
                steps += lookup(script, name)
            case ast.Assign(targets=[ast.Name(name)]) if name.endswith("_ONLY"):
                marks |= dict.fromkeys(lookup(script, name), f"({name.removesuffix('_ONLY').lower()} only) ")
            case ast.Assign(targets=[ast.Name("GROUPS")], value=ast.Dict(keys, values)):
                groups = {ast.literal_eval(key): evaluate(script, value) for key, value in zip(keys, values, strict=True) if key}

    def section(title: str, steps: list[Step]) -> Iterator[str]:
        yield f"\n{title}:"
        # A list may repeat a step.
        for index, (module, own) in enumerate(groupby(dict.fromkeys(steps), lambda step: step.module)):
            if index:
                yield ""
            if module != script:
                yield textwrap.fill(f"{module}.py: {summary(parse(module))}", width, initial_indent="  ", subsequent_indent="  ")
            for step in own:
                line = f"    {step.name:<{NAME_WIDTH - 1}} {marks.get(step, '')}{step.summary}"
                yield textwrap.fill(line, width, subsequent_indent=" " * (4 + NAME_WIDTH), break_on_hyphens=False)

    yield ast.get_docstring(parse(script)) or ""
    yield from section("Steps", steps)
    for name, members in groups.items():
        yield from section(f"Group {name}", members)


def exit_on_help(script: str) -> None:
    """Prints the help and exits if the command line asks for it. Call it with `__file__`, before importing anything that needs a cloud."""
    if {"-h", "--help"} & set(sys.argv[1:]):
        print("\n".join(describe(Path(script).stem, max(shutil.get_terminal_size((140, 0)).columns, 80))))
        sys.exit()
