"""Writes code that uses an item in every way that its declaration permits, so that any break fails to compile."""

import re
from collections.abc import Iterator
from dataclasses import replace

from api import Json, variant
from syntax import UNNAMED, Generics, Printer

# Users cannot name these traits, or do not rely on them.
IGNORED = {"Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "Unpin", "UnsafeUnpin", "UnwindSafe"}


def inferred(code: str) -> str:
    """In a function's body, the compiler infers the types that have no public name."""
    return code.replace(UNNAMED, "_")


def function(generics: Generics, parameters: str, body: str) -> str:
    return f"fn f{generics.declared}({parameters}){generics.where} {{ {inferred(body)} }}"


def uses(printer: Printer, path: str, item: Json) -> Iterator[str]:
    """Yields independent groups of items. One that still contains `UNNAMED` is code that no user can write."""
    kind, inner = variant(item["inner"])
    if kind == "function":
        yield call(printer, Generics(), path, inner)
    elif kind in ("constant", "static"):
        yield function(Generics(), "", f"let _: *const {printer.type(inner['type'])} = &{path};")
    elif kind == "type_alias":
        aliased = printer.type(inner["type"])
        # An alias need not state the bounds that its projections require.
        bounds = dict.fromkeys(f"{name}: {bound}" for name, bound in re.findall(r"<(\w+) as ([\w:]+)>", aliased))
        generics = printer.generics(inner["generics"]) + Generics(predicates=tuple(bounds))
        yield function(generics, f"v: *mut {path}{generics.applied}", f"let _: *mut {aliased} = v;")
    elif kind in ("struct", "enum"):
        yield destructure(printer, path, item)
        yield from implementations(printer, inner["impls"], printer.generics(inner["generics"]).predicates)
    elif kind == "trait":
        yield from trait(printer, path, inner)
        yield from implementations(printer, inner["implementations"])


def call(printer: Printer, outer: Generics, path: str, item: Json) -> str:
    """A function with the released signature, which calls the current one."""
    own, header, output = printer.generics(item["generics"]), item["header"], item["sig"]["output"]
    generics, returned, parameters, arguments = outer + own, printer, [], []
    for index, (name, type_) in enumerate(item["sig"]["inputs"]):
        text = printer.type(type_)
        if name == "self" and (reference := type_.get("borrowed_ref")):
            # An elided lifetime in a method's result is that of `self`.
            returned = replace(printer, elided=reference["lifetime"] or "'this")
            text = returned.type(type_)
            generics += Generics(() if reference["lifetime"] else ("'this",))
        if UNNAMED in text:
            arguments.append(f"crate::any::<{text}>()")
        else:
            parameters.append(f"a{index}: {text}")
            arguments.append(f"a{index}")
    turbofish = f"::<{', '.join(own.names)}>" if own.names else ""
    body = f"{path}{turbofish}({', '.join(arguments)}){'.await' * header['is_async']}"
    result = f" -> {returned.type(output)}" if output else ""
    qualifiers = [word for word in ("const", "async", "unsafe") if header[f"is_{word}"]]
    if UNNAMED in result + body:
        body = f"let _: {replace(returned, opaque=False).type(output)} = {body};" if output else f"{body};"
        result, qualifiers = "", [word for word in qualifiers if word != "const"]
    signature = f"fn f{generics.declared}({', '.join(parameters)}){result}{generics.where}"
    return " ".join([*qualifiers, signature, f"{{ {inferred(body)} }}"])


def destructure(printer: Printer, path: str, item: Json) -> str:
    """A `match` that is as exhaustive as the type allows, and states the type of every field."""
    kind, inner = variant(item["inner"])
    generics = printer.generics(inner["generics"])
    printer = replace(printer, self_type=path + generics.applied)
    is_indirect = printer.crate.key(item["id"]) in printer.api.indirect
    if kind == "struct":
        arms = [arm(printer, path, item, is_indirect)]
    else:
        cases = map(printer.crate.item, inner["variants"])
        arms = [arm(printer, f"{path}::{case['name']}", case, is_indirect) for case in cases]
        arms += ["_ => {}"] * ("non_exhaustive" in item["attrs"] or inner["has_stripped_variants"] or is_indirect)
    scrutinee = "v" if arms else "*v"
    return function(generics, f"v: &{printer.self_type}", f"match {scrutinee} {{ {' '.join(arms)} }}")


def arm(printer: Printer, path: str, item: Json, is_indirect: bool) -> str:
    shape, content = variant(variant(item["inner"])[1]["kind"])
    ids = [] if content is None else content if shape == "tuple" else content["fields"]
    fields = list(filter(None, map(printer.crate.item, ids)))
    has_private_fields = len(fields) < len(ids) or (isinstance(content, dict) and content["has_stripped_fields"])
    is_open = is_indirect or has_private_fields or "non_exhaustive" in item["attrs"]
    names = [f"f{index}" for index in range(len(fields))]
    if shape == "tuple" and not is_open:
        pattern = f"({', '.join(names)})"
    elif content is None and not is_open:
        pattern = ""
    else:
        bindings = [f"{field['name']}: {name}" for field, name in zip(fields, names, strict=True)]
        pattern = f" {{ {', '.join(bindings + ['..'] * bool(is_open))} }}"
    # A reference would also coerce through `Deref`.
    types = [printer.pointee(field["inner"]["struct_field"]) for field in fields]
    checks = "".join(f" let _: *const {type_} = {name};" for type_, name in zip(types, names, strict=True))
    return f"{path}{pattern} => {{{checks} }}"


def implementations(printer: Printer, ids: list[int], bounds: tuple[str, ...] = ()) -> Iterator[str]:
    """Calls the inherent methods, and requires the implemented traits, including `Send` and `Sync`."""
    traits: dict[tuple[Generics, str], list[str]] = {}
    for inner in (item["inner"]["impl"] for item in filter(None, map(printer.crate.item, ids))):
        if inner["blanket_impl"] or inner["is_negative"]:
            continue
        named = replace(printer, elided="'of")
        self_type = named.type(inner["for"])
        inside = replace(printer, self_type=self_type)
        implemented = replace(named, self_type=self_type).path(inner["trait"]) if inner["trait"] else ""
        generics = inside.generics(inner["generics"])
        if "'of" in self_type + implemented:
            generics += Generics(("'of",), (), tuple(f"{name}: 'of" for name in generics.names))
        # rustdoc leaves the bounds of the type itself out of an automatic implementation.
        if inner["is_synthetic"]:
            generics += Generics(predicates=bounds)
        if UNNAMED in self_type + implemented or implemented.split("::")[-1] in IGNORED:
            continue
        if implemented:
            traits.setdefault((generics, self_type), []).append(implemented)
        else:
            yield from members(inside, generics, f"<{self_type}>", inner["items"])
    for (generics, self_type), names in traits.items():
        yield requires(generics, f"{self_type}: {' + '.join(sorted(names))}")


def requires(generics: Generics, predicate: str) -> str:
    inner = generics + Generics(predicates=(predicate,))
    if not generics.declared:
        return function(inner, "", "")
    body = f"g::<{', '.join(generics.names)}>()"
    return f"fn g{inner.declared}(){inner.where} {{}} {function(generics, '', body)}"


def members(printer: Printer, generics: Generics, prefix: str, ids: list[int]) -> Iterator[str]:
    for item in filter(None, map(printer.crate.item, ids)):
        kind, inner = variant(item["inner"])
        if kind == "function":
            yield call(printer, generics, f"{prefix}::{item['name']}", inner)
        elif kind == "assoc_const":
            yield function(generics, "", f"let _: {printer.type(inner['type'])} = {prefix}::{item['name']};")


def trait(printer: Printer, path: str, inner: Json) -> Iterator[str]:
    """Calls a trait's methods, and implements it twice: with the required items only, and with all items."""
    caller = replace(printer, self_type="This")
    generics = caller.generics(inner["generics"])
    bound = path + generics.applied
    generics += Generics((), ("This",), (f"This: {bound}",))
    yield from members(caller, generics, f"<This as {bound}>", inner["items"])
    if inner["bounds"]:
        yield requires(generics, f"This: {caller.bounds(inner['bounds'])}")
    items = list(filter(None, map(printer.crate.item, inner["items"])))
    if inner["is_dyn_compatible"] and not any("assoc_type" in item["inner"] for item in items):
        yield function(generics, f"_: &dyn {bound}", "")
    implementers = (printer.crate.item(id_)["inner"]["impl"]["for"] for id_ in inner["implementations"])
    # Such a trait is an alias for its supertraits.
    if not items and any("generic" in implementer for implementer in implementers):
        return
    required = [item for item in items if not is_provided(item)]
    yield implementation(printer, bound, inner, required)
    if required != items:
        yield implementation(printer, bound, inner, items)


def is_provided(item: Json) -> bool:
    kind, inner = variant(item["inner"])
    return bool(inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]])


def implementation(printer: Printer, bound: str, inner: Json, items: list[Json]) -> str:
    """The associated types and the supertraits are parameters that have only their released bounds."""
    generics = printer.generics(inner["generics"]) + Generics(parameters=("This",))
    if inner["bounds"]:
        generics += Generics(predicates=(f"Self: {printer.bounds(inner['bounds'])}",))
    body = []
    for item in items:
        name, (kind, content) = item["name"], variant(item["inner"])
        if kind == "assoc_type":
            generics += Generics((), (f"Its{name}",), (f"Its{name}: {printer.bounds(content['bounds'])}",))
            body.append(f"type {name} = Its{name};")
        elif kind == "assoc_const":
            body.append(f"const {name}: {printer.type(content['type'])} = panic!();")
        else:
            body.append(method(printer, name, content))
    own = f"Own<({''.join(f'{name}, ' for name in generics.names)})>"
    header = f"{'unsafe ' * inner['is_unsafe']}impl{generics.declared} {bound} for {own}{generics.where}"
    return f"struct Own<T>(T); {header} {{ {' '.join(body)} }}"


def method(printer: Printer, name: str, item: Json) -> str:
    generics, output = printer.generics(item["generics"]), item["sig"]["output"]
    inputs = [f"{'self' if own == 'self' else '_'}: {printer.type(type_)}" for own, type_ in item["sig"]["inputs"]]
    result = f" -> {printer.type(output)}" if output else ""
    qualifiers = "".join(f"{word} " for word in ("async", "unsafe") if item["header"][f"is_{word}"])
    # The body of a function that returns `impl Trait` must have a type that implements the trait.
    bodies = {"impl std::iter::Iterator": "std::iter::empty()", "impl std::future::Future": "async { loop {} }"}
    body = next((body for start, body in bodies.items() if start in result), "loop {}")
    return f"{qualifiers}fn {name}{generics.declared}({', '.join(inputs)}){result}{generics.where} {{ {body} }}"
