"""Prints rustdoc's types, bounds and generics as Rust."""

from dataclasses import dataclass, replace

from api import Api, Crate, Json, variant

# Stands for a type or trait that no public path names.
UNNAMED = "\N{REPLACEMENT CHARACTER}"


def angle(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


@dataclass(frozen=True)
class Generics:
    """The parameters of an item, with all bounds moved to the `where` clause."""

    lifetimes: tuple[str, ...] = ()
    parameters: tuple[str, ...] = ()
    """Type and const parameters, as declared."""
    predicates: tuple[str, ...] = ()

    def __add__(self, other: "Generics") -> "Generics":
        return Generics(
            self.lifetimes + other.lifetimes, self.parameters + other.parameters, self.predicates + other.predicates
        )

    @property
    def names(self) -> list[str]:
        return [parameter.removeprefix("const ").split(":")[0] for parameter in self.parameters]

    @property
    def declared(self) -> str:
        return angle([*self.lifetimes, *self.parameters])

    @property
    def applied(self) -> str:
        return angle([*self.lifetimes, *self.names])

    @property
    def where(self) -> str:
        return f" where {', '.join(self.predicates)}" if self.predicates else ""


@dataclass(frozen=True)
class Printer:
    api: Api
    crate: Crate
    self_type: str = "Self"
    elided: str = "'_"
    """The name for elided lifetimes."""
    opaque: bool = True
    """Whether `impl Trait` is allowed here."""

    def type(self, value: Json) -> str:
        kind, inner = variant(value)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic":
                return self.self_type if inner == "Self" else str(inner)
            case "primitive":
                return "!" if inner == "never" else str(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                lifetime = f"{self.lifetime(inner['lifetime'])} ".removeprefix("'_ ")
                return f"&{lifetime}{'mut ' * inner['is_mutable']}{self.pointee(inner['type'])}"
            case "raw_pointer":
                return f"*{'mut' if inner['is_mutable'] else 'const'} {self.pointee(inner['type'])}"
            case "dyn_trait":
                bounds = [self.binder(bound) + self.path(bound["trait"]) for bound in inner["traits"]]
                lifetimes = [self.lifetime(inner["lifetime"])] if inner["lifetime"] else []
                return UNNAMED if UNNAMED in "".join(bounds) else "dyn " + " + ".join(bounds + lifetimes)
            case "impl_trait":
                return f"impl {self.bounds(inner)}" if self.opaque else UNNAMED
            case "function_pointer":
                inputs = [type_ for _, type_ in inner["sig"]["inputs"]]
                return f"{self.binder(inner)}fn{self.call(inputs, inner['sig']['output'])}"
            case "qualified_path":
                base, trait = self.type(inner["self_type"]), self.path(inner["trait"])
                # rustdoc omits the arguments of the trait in `T::Name`.
                prefix = f"<{base} as {trait}>" if inner["trait"]["path"] or not base.isidentifier() else base
                return UNNAMED if UNNAMED in prefix else f"{prefix}::{inner['name']}{self.arguments(inner['args'])}"
        raise ValueError(f"unsupported type: {value}")

    def pointee(self, value: Json) -> str:
        text = self.type(value)
        return f"({text})" if text.startswith(("dyn ", "impl ")) and " + " in text else text

    def lifetime(self, name: str | None) -> str:
        return self.elided if name is None or name == "'_" else name

    def path(self, path: Json) -> str:
        name = self.api.name(self.crate.key(path["id"]))
        return name + self.arguments(path["args"]) if name else UNNAMED

    def arguments(self, arguments: Json) -> str:
        if arguments is None:
            return ""
        kind, inner = variant(arguments)
        if kind == "parenthesized":
            return self.call(inner["inputs"], inner["output"])
        return angle([*map(self.argument, inner["args"]), *map(self.constraint, inner["constraints"])])

    def argument(self, argument: Json) -> str:
        kind, inner = variant(argument)
        return self.lifetime(inner) if kind == "lifetime" else self.type(inner) if kind == "type" else inner["expr"]

    def constraint(self, constraint: Json) -> str:
        kind, inner = variant(constraint["binding"])
        bound = f" = {self.argument(inner)}" if kind == "equality" else f": {self.bounds(inner)}"
        return f"{constraint['name']}{bound}"

    def call(self, inputs: list[Json], output: Json) -> str:
        """The signature of a closure or function pointer, which has elided lifetimes of its own."""
        printer = replace(self, elided="'_")
        return f"({', '.join(map(printer.type, inputs))})" + (f" -> {printer.type(output)}" if output else "")

    def binder(self, value: Json) -> str:
        names = [parameter["name"] for parameter in value["generic_params"]]
        return f"for{angle(names)} " if names else ""

    def bounds(self, bounds: list[Json]) -> str:
        parts = []
        for kind, inner in map(variant, bounds):
            if kind == "trait_bound":
                parts.append(self.binder(inner) + "?" * (inner["modifier"] == "maybe") + self.path(inner["trait"]))
            elif kind == "outlives":
                parts.append(self.lifetime(inner))
        return " + ".join(parts)

    def generics(self, generics: Json) -> Generics:
        lifetimes, parameters, predicates = [], [], []
        for parameter in generics["params"]:
            name, (kind, inner) = parameter["name"], variant(parameter["kind"])
            if kind == "lifetime":
                lifetimes.append(name)
                predicates += [f"{name}: {outlived}" for outlived in inner["outlives"]]
            elif kind == "const":
                parameters.append(f"const {name}: {self.type(inner['type'])}")
            elif not inner["is_synthetic"]:
                parameters.append(name)
                predicates += [f"{name}: {self.bounds(inner['bounds'])}"] if inner["bounds"] else []
        for kind, inner in map(variant, generics["where_predicates"]):
            if kind == "bound_predicate":
                predicates.append(f"{self.binder(inner)}{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
            elif kind == "lifetime_predicate":
                predicates.append(f"{inner['lifetime']}: {' + '.join(inner['outlives'])}")
        return Generics(tuple(lifetimes), tuple(parameters), tuple(predicates))
