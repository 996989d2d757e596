"""The items that the public crates export, read from rustdoc's JSON."""

import json
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

Json = Any

# Modules of the standard library whose items are not at `std::MODULE::NAME`.
STD_MODULES = ["os::fd", "os::unix::net", "sync::atomic", "sync::mpsc"]
# The third-party crates that the generated package depends on.
THIRD_PARTY = {"postcard", "serde", "serde_json", "smol_str", "stateright"}
# Their items that are not at the crate's root.
THIRD_PARTY_MODULES = {"DeserializeOwned": "de::", "SequentialSpec": "semantics::"}


class Key(NamedTuple):
    """Identifies an item across crates."""

    definition: tuple[str, ...]
    kind: str

    @property
    def is_ours(self) -> bool:
        return self.definition[0].startswith("duress")


def is_api(item: Json) -> bool:
    """An item that is hidden from the documentation is internal, unless it preserves a released name."""
    return {"other": "#[doc(hidden)]"} not in item["attrs"] or "release" in (item["docs"] or "")


class Crate:
    """The JSON file of one crate. Ids are local to it."""

    def __init__(self, file: Path) -> None:
        self.json = json.loads(file.read_text())
        self.index = {int(id_): item for id_, item in self.json["index"].items() if is_api(item)}
        self.items = {self.key(id_): item for id_, item in self.index.items()}

    def item(self, id_: int) -> Json:
        return self.index.get(id_)

    def key(self, id_: int) -> Key | None:
        entry = self.json["paths"].get(str(id_))
        return Key(tuple(entry["path"]), entry["kind"]) if entry else None

    def field_types(self, item: Json) -> Iterator[int]:
        """The types that occur in the public fields of a struct or an enum, or in an alias."""
        kind, inner = variant(item["inner"])
        children = []
        if kind in ("struct_field", "type_alias"):
            yield from mentioned(inner)
        elif kind == "enum":
            children = inner["variants"]
        elif kind in ("struct", "variant"):
            shape, content = variant(inner["kind"])
            children = [] if content is None else content if shape == "tuple" else content["fields"]
        for child in filter(None, map(self.item, children)):
            yield from self.field_types(child)


load = cache(Crate)


def mentioned(value: Json) -> Iterator[int]:
    if isinstance(value, dict) and "resolved_path" in value:
        yield value["resolved_path"]["id"]
    for child in value.values() if isinstance(value, dict) else value if isinstance(value, list) else []:
        yield from mentioned(child)


def variant(value: Json) -> tuple[str, Json]:
    """The tag and the content of a serialized enum."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


class Api:
    """Everything that can be named through the crates in `roots`."""

    def __init__(self, folder: Path, roots: list[str]) -> None:
        self.folder = folder
        self.exports: dict[str, list[str]] = {}
        """The names in each module, by the module's path."""
        self.paths: dict[Key, list[str]] = {}
        """The paths of each item, those of earlier roots first."""
        for root in roots:
            self.visit(root, Key((root,), "module"), [])
        self.indirect: set[Key] = set()
        """Types of internal crates that users reach through public fields. Users can read them, but not build them."""

    def follow_fields(self) -> None:
        """Adds the indirect types, under their paths in their own crates."""
        internal = cache(lambda name: Api(self.folder, [name]).paths)
        pending = list(self.paths)
        while pending:
            owner = pending.pop()
            crate = self.crate(owner.definition[0])
            for key in filter(None, map(crate.key, crate.field_types(crate.items[owner]))):
                is_new = key not in self.paths and key.is_ours
                if is_new and (paths := internal(key.definition[0]).get(key)):
                    self.paths[key] = paths
                    self.indirect.add(key)
                    pending.append(key)

    def crate(self, name: str) -> Crate:
        return load(self.folder / f"{name}.json")

    def visit(self, path: str, module: Key, parents: list[Key]) -> None:
        members = sorted({(name, key) for name, key in self.members(module) if not self.is_hidden(key)})
        self.exports[path] = sorted({name for name, _ in members})
        for name, key in members:
            if not key.is_ours:
                continue
            if key.kind != "module":
                self.paths.setdefault(key, []).append(f"{path}::{name}")
            elif key not in parents:
                self.visit(f"{path}::{name}", key, [*parents, module])

    def is_hidden(self, key: Key) -> bool:
        return key.is_ours and key not in self.crate(key.definition[0]).items

    def members(self, module: Key) -> Iterator[tuple[str, Key]]:
        """The public names of a module, or the variants of an enum. A glob gives way to a name of its own."""
        crate = self.crate(module.definition[0])
        _, content = variant(crate.items[module]["inner"])
        named, globs = [], []
        for item in filter(None, map(crate.item, content.get("items", content.get("variants")))):
            kind, inner = variant(item["inner"])
            key = crate.key(inner["id"] if kind == "use" else item["id"])
            if key is not None and kind == "use" and inner["is_glob"]:
                globs.append(key)
            elif key is not None:
                named.append((inner["name"] if kind == "use" else item["name"], key))
        yield from named
        taken = {(name, key.kind == "function") for name, key in named}
        for glob in globs:
            yield from ((name, key) for name, key in self.members(glob) if (name, key.kind == "function") not in taken)

    def name(self, key: Key | None) -> str | None:
        """A path by which a user can name an item, if there is one."""
        if key is None:
            return None
        if key in self.paths:
            return self.paths[key][0]
        crate, *modules, name = key.definition
        if crate in ("std", "core", "alloc"):
            module = next((known for known in STD_MODULES if "::".join(modules).startswith(known)), modules[0])
            return f"std::{module}::{name}"
        crate = "serde" if crate == "serde_core" else crate
        return f"{crate}::{THIRD_PARTY_MODULES.get(name, '')}{name}" if crate in THIRD_PARTY else None
