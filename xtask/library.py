"""Prints a Rust program that uses every public item of dfs-client, and of the types that those use.

    library.py DIRECTORY

DIRECTORY has rustdoc's JSON of the crates. This runs once for a release (docs/internals/compatibility.md).
The compiler then judges later versions, so a change that breaks no program passes.
"""

import json
import sys
from collections import deque
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

Json = dict[str, Any]
Name = tuple[str, ...]

# Traits that programs rely on, by the names that rustdoc gives them.
TRAITS = {name: name for name in ("Clone", "Copy", "Default", "Eq", "Ord", "Send", "Sync")} | {
    "Debug": "std::fmt::Debug",
    "Display": "std::fmt::Display",
    "Error": "std::error::Error",
    "FromStr": "std::str::FromStr",
    "Hash": "std::hash::Hash",
    "Serialize": "serde::Serialize",
    "Deserialize": "serde::de::DeserializeOwned",
    "AsyncRead": "tokio::io::AsyncRead",
    "AsyncSeek": "tokio::io::AsyncSeek",
    "AsyncWrite": "tokio::io::AsyncWrite",
    "Read": "std::io::Read",
    "Seek": "std::io::Seek",
    "Write": "std::io::Write",
}

# Programs read these from a file or get them from the cluster, so they may get more fields.
GROWING = {"ClusterConfig", "Attributes"}

# The crates that programs depend on. Items of others count by their paths in these.
IMPORTED = ("dfs_client", "dfs_common", "dfs_crypto")

HEAD = """//! Every public item of this release. xtask/library.py has printed it.

macro_rules! implements {
    ($type:ty: $($bounds:tt)+) => {
        const _: fn() = || {
            fn check<T: $($bounds)+>() {}
            check::<$type>();
        };
    };
}

fn sendable<T: Send>(future: T) -> T {
    future
}
"""


class Unnameable(Exception):
    """A program cannot write this type."""


class Library:
    """The public items of all crates, by the paths at which they are defined."""

    def __init__(self, directory: Path) -> None:
        self.items: dict[Name, tuple[Json, Json]] = {}
        self.paths: dict[Name, list[str]] = {}
        crates = {file.stem: json.loads(file.read_text()) for file in sorted(directory.glob("dfs_*.json"))}
        for crate in crates.values():
            for key, item in crate["index"].items():
                if key in crate["paths"]:
                    self.items[tuple(crate["paths"][key]["path"])] = (crate, item)
        for name, crate in crates.items():
            self.walk(crate, crate["index"][str(crate["root"])], name)
        self.used = {name for name, paths in self.paths.items() if any(it.startswith("dfs_client:") for it in paths)}
        self.pending = deque(sorted(self.used))
        self.arguments: set[Name] = set()

    def walk(self, crate: Json, module: Json, prefix: str) -> None:
        for key in module["inner"]["module"]["items"]:
            item = crate["index"][str(key)]
            export = item["inner"].get("use", item)
            name = tuple(crate["paths"].get(str(export["id"]), {}).get("path", ()))
            if name not in self.items:
                continue
            path = prefix if export.get("is_glob") else f"{prefix}::{export['name']}"
            if "module" in self.items[name][1]["inner"]:
                self.walk(*self.items[name], path)
            else:
                self.paths.setdefault(name, []).append(path)

    def use(self, name: Name) -> str:
        """The path that a program writes. The item becomes part of the interface."""
        if name[0] in ("core", "alloc", "std"):
            return f"std::{name[1]}::{name[-1]}"
        if name[0] in ("tokio", "tokio_util"):
            return "::".join(name if "watch" in name else (*name[:2], name[-1]))
        if name[0] == "bytes":
            return f"bytes::{name[-1]}"
        if name not in self.paths:
            raise Unnameable("::".join(name))
        if name not in self.used:
            self.used.add(name)
            self.pending.append(name)
        return min(self.paths[name], key=lambda path: (not path.startswith("dfs_client"), len(path)))


def listed(parts: Iterable[str], brackets: str) -> str:
    text = ", ".join(parts)
    return brackets.replace("_", text) if text else ""


class Printer:
    """Prints the uses of one item."""

    def __init__(self, library: Library, name: Name) -> None:
        self.library, self.name, self.path = library, name, library.use(name)
        self.crate, item = library.items[name]
        ((self.kind, self.inner),) = item["inner"].items()
        self.own_type = self.path
        self.named: set[Name] = set()

    def children(self, keys: Iterable[int]) -> list[Json]:
        return [self.crate["index"][str(key)] for key in keys]

    def resolved(self, path: Json) -> str:
        name = tuple(self.crate["paths"].get(str(path["id"]), {"path": [path["path"]]})["path"])
        self.named.add(name)
        text = self.library.use(name)
        match path["args"]:
            case {"parenthesized": call}:
                return f"{text}({', '.join(map(self.type, call['inputs']))}) -> {self.type(call['output'])}"
            case {"angle_bracketed": {"args": arguments, "constraints": constraints}}:
                parts = [self.type(it["type"]) if "type" in it else it["lifetime"] for it in arguments]
                parts += [f"{it['name']} = {self.type(it['binding']['equality']['type'])}" for it in constraints]
                return text + listed(parts, "<_>")
        return text

    def bounds(self, bounds: list[Json]) -> str:
        traits = [it["trait_bound"] for it in bounds if "trait_bound" in it]
        parts = ["?" * (it["modifier"] == "maybe") + self.resolved(it["trait"]) for it in traits]
        return " + ".join(parts + [it["outlives"] for it in bounds if "outlives" in it])

    def type(self, of: Json | None) -> str:
        match of:
            case None:
                return "()"
            case {"generic": "Self"}:
                return self.own_type
            case {"generic": name} | {"primitive": name}:
                return str(name)
            case {"resolved_path": path}:
                return self.resolved(path)
            case {"tuple": parts}:
                return listed(map(self.type, parts), "(_,)") or "()"
            case {"slice": element}:
                return f"[{self.type(element)}]"
            case {"array": array}:
                return f"[{self.type(array['type'])}; {array['len']}]"
            case {"borrowed_ref": to}:
                target = self.type(to["type"])
                target = f"({target})" if " + " in target else target
                return f"&{to['lifetime'] + ' ' if to['lifetime'] else ''}{'mut ' * to['is_mutable']}{target}"
            case {"impl_trait": bounds}:
                return f"impl {self.bounds(bounds)}"
            case {"dyn_trait": {"traits": traits, "lifetime": lifetime}}:
                return "dyn " + " + ".join([self.resolved(it["trait"]) for it in traits] + [lifetime] * bool(lifetime))
        raise Unnameable(json.dumps(of))

    def result(self, of: Json | None) -> str:
        """The type for a `let`, which may leave it to the compiler."""
        try:
            text = self.type(of)
        except Unnameable:
            return "_"
        return "_" if "impl " in text else text

    def generics(self, *scopes: Json) -> tuple[str, str]:
        """The parameters, and the `where` clause."""
        parameters = [it for scope in scopes for it in scope["params"]]
        parts = [it["name"] for it in parameters if "lifetime" in it["kind"]]
        types = [it for it in parameters if "type" in it["kind"] and not it["kind"]["type"]["is_synthetic"]]
        parts += [f"{it['name']}: {self.bounds(it['kind']['type']['bounds'])}" for it in types]
        predicates = [it["bound_predicate"] for scope in scopes for it in scope["where_predicates"]]
        clause = (f"{self.type(it['type'])}: {self.bounds(it['bounds'])}" for it in predicates)
        return listed(parts, "<_>"), listed(clause, " where _")

    def call(self, path: str, function: Json, *outer: Json) -> str:
        inputs = function["sig"]["inputs"]
        names = [f"a{index}" for index in range(len(inputs))]
        self.named.clear()
        try:
            parameters = ", ".join(f"{name}: {self.type(it[1])}" for name, it in zip(names, inputs, strict=True))
            generics, clause = self.generics(*outer, function["generics"])
        except Unnameable as name:
            return f"// {path} takes {name}, which is not public here."
        if self.name[0] == "dfs_client":
            self.library.arguments |= self.named - {self.name}
        call, output = f"{path}({', '.join(names)})", function["sig"]["output"]
        if function["header"]["is_async"]:
            call = f"{call}.await" if function["generics"]["params"] else f"sendable({call}).await"
        head = f"{'async ' * function['header']['is_async']}fn call{generics}({parameters}){clause}"
        return f"const _: () = {{ {head} {{ let _: {self.result(output)} = {call}; }} }};"

    def fields(self, shape: Any) -> tuple[list[Json], bool]:
        """The public fields of a struct or variant, and whether it has no others."""
        match shape:
            case {"plain": named} | {"struct": named}:
                return self.children(named["fields"]), not named["has_stripped_fields"]
            case {"tuple": keys}:
                return self.children(key for key in keys if key is not None), None not in keys
        return [], True

    def pattern(self, path: str, shape: Any) -> str:
        fields, _ = self.fields(shape)
        generics, _ = self.generics(self.inner["generics"])
        own = self.path + listed((it["name"] for it in self.inner["generics"]["params"]), "<_>")
        self.own_type = own
        names = "".join(f"{it['name']}: f{index}, " for index, it in enumerate(fields))
        types = (self.result(it["inner"]["struct_field"]) for it in fields)
        uses = "".join(f"let _: *const {text} = f{index}; " for index, text in enumerate(types))
        body = f"if let {path} {{ {names}.. }} = it {{ {uses}}}"
        return f"const _: () = {{ fn read{generics}(it: &{own}) {{ {body} }} }};"

    def literal(self) -> Iterator[str]:
        """A struct that programs pass must not get another field."""
        if self.kind != "struct" or self.name[-1] in GROWING:
            return
        fields, is_whole = self.fields(self.inner["kind"])
        if is_whole:
            values = ", ".join(f"{it['name']}: it.{it['name']}" for it in fields)
            yield f"const _: fn({self.path}) = |it| {{ {self.path} {{ {values} }}; }};"

    def members(self) -> Iterator[str]:
        traits = set()
        for block in (it["inner"]["impl"] for it in self.children(self.inner["impls"])):
            if block["blanket_impl"] or block["is_negative"]:
                continue
            if block["trait"]:
                traits.add(block["trait"]["path"].split("::")[-1])
                continue
            self.own_type = self.type(block["for"])
            for item in self.children(block["items"]):
                path = f"<{self.own_type}>::{item['name']}"
                match item["inner"]:
                    case {"function": function}:
                        yield self.call(path, function, block["generics"])
                    case {"assoc_const": constant}:
                        yield f"const _: fn() = || {{ let _: {self.result(constant['type'])} = {path}; }};"
        bounds = [path for name, path in TRAITS.items() if name in traits]
        if bounds and not self.inner["generics"]["params"]:
            yield f"implements!({self.path}: {' + '.join(bounds)});"

    def implementation(self) -> str:
        """A trait must not get another method without a default."""
        methods, self.own_type = [], "Self"
        for item in self.children(self.inner["items"]):
            function = item["inner"]["function"]
            parameters = ", ".join(f"{name}: {self.type(of)}" for name, of in function["sig"]["inputs"])
            generics, output = self.generics(function["generics"])[0], self.type(function["sig"]["output"])
            methods.append(f"fn {item['name']}{generics}({parameters}) -> {output} {{ loop {{}} }}")
        return f"const _: () = {{ #[derive(Debug)] struct Own; impl {self.path} for Own {{ {' '.join(methods)} }} }};"

    def lines(self) -> Iterator[str]:
        paths = self.library.paths[self.name]
        yield from (f"use {path} as _;" for path in paths if path.startswith(IMPORTED))
        match self.kind:
            case "function":
                yield self.call(self.path, self.inner)
            case "constant":
                yield f"const _: {self.type(self.inner['type'])} = {self.path};"
            case "type_alias":
                self.result(self.inner["type"])
            case "trait" if self.name[0] == "dfs_client":
                yield self.implementation()
            case "struct":
                yield self.pattern(self.path, self.inner["kind"])
                yield from self.members()
            case "enum":
                for variant in self.children(self.inner["variants"]):
                    yield self.pattern(f"{self.path}::{variant['name']}", variant["inner"]["variant"]["kind"])
                yield from self.members()


def main() -> None:
    library, printed = Library(Path(sys.argv[1])), {}
    while library.pending:
        name = library.pending.popleft()
        printed[name] = list(Printer(library, name).lines())
    for name in library.arguments & printed.keys():
        printed[name].extend(Printer(library, name).literal())
    print(HEAD + "".join("\n" + "\n".join(printed[name]) + "\n" for name in sorted(printed)), end="")


if __name__ == "__main__":
    main()
