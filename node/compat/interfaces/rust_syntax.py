"""Prints the types, bounds and generics of rustdoc JSON as Rust source that names every item by its public path."""

from typing import Any

from .snapshot import Json

# The JSON format is unstable. This is the version of the toolchain in `rust-toolchain.toml`.
FORMAT_VERSION = 61

PRELUDE = {
    *("Box", "Option", "Result", "String", "Vec"),
    *("Clone", "Copy", "Default", "Eq", "Fn", "From", "Ord", "PartialEq", "PartialOrd", "Send", "Sync", "Unpin"),
}
# Rustdoc reports where a foreign item is defined, which is often a private module.
PUBLIC_PATHS = {
    "alloc::collections::btree::map::BTreeMap": "std::collections::BTreeMap",
    "bytes::bytes::Bytes": "bytes::Bytes",
    "core::fmt::Result": "std::fmt::Result",
    "core::future::future::Future": "Future",
    "core::iter::traits::iterator::Iterator": "Iterator",
    "core::net::ip_addr::IpAddr": "std::net::IpAddr",
    "reqwest::async_impl::client::ClientBuilder": "reqwest::ClientBuilder",
    "serde_core::de::Deserialize": "serde::Deserialize",
    "serde_core::ser::Serialize": "serde::Serialize",
    "serde_json::error::Error": "serde_json::Error",
    "serde_json::value::Value": "serde_json::Value",
    "tokio::sync::mpsc::bounded::Receiver": "tokio::sync::mpsc::Receiver",
    "tokio_util::sync::cancellation_token::CancellationToken": "tokio_util::sync::CancellationToken",
}


def tagged(value: Json) -> tuple[str, Any]:
    """Splits one of rustdoc's externally tagged enums into its tag and content."""
    return next(iter(value.items()))


class Crate:
    """The public items of a crate. `dependency` is the workspace crate whose items it re-exports, if any."""

    def __init__(self, document: Json, dependency: Crate | None = None) -> None:
        if document["format_version"] != FORMAT_VERSION:
            raise ValueError(f"rustdoc JSON has format {document['format_version']}, expected {FORMAT_VERSION}")
        self.document = document
        self.dependency = dependency
        # Every public path of each item. The longest comes first: the others are re-exports.
        self.paths: dict[int, list[str]] = {}
        # The paths of the dependency's own items, for those that this crate does not re-export.
        self.own_paths: dict[int, list[str]] = {}
        if dependency:
            dependency.own_paths, dependency.paths = dependency.paths, {}
        self._walk(document["root"], self.item(document["root"])["name"])
        for paths in [*self.paths.values(), *(dependency.paths.values() if dependency else [])]:
            paths.sort(key=lambda path: (-path.count("::"), path))
        # What `Self` is printed as.
        self.self_type = "Self"

    def item(self, item_id: int) -> Json:
        item: Json = self.document["index"][str(item_id)]
        return item

    def _in_dependency(self, item_id: int) -> tuple[Crate, int] | None:
        """Ids differ between documents, so an item is matched by the path of its definition."""
        if not self.dependency or str(item_id) in self.document["index"]:
            return None
        defined, summaries = self.document["paths"][str(item_id)]["path"], self.dependency.document["paths"]
        found = (other for other in self.dependency.own_paths if summaries[str(other)]["path"] == defined)
        return next(((self.dependency, other) for other in found), None)

    def _walk(self, item_id: int, path: str) -> None:
        if foreign := self._in_dependency(item_id):
            foreign[0].paths.setdefault(foreign[1], []).append(path)
            return
        if self.dependency and str(item_id) not in self.document["index"]:
            self.dependency._reexport_module("::".join(self.document["paths"][str(item_id)]["path"]), path)
            return
        kind, inner = tagged(self.item(item_id)["inner"])
        if kind != "module":
            self.paths.setdefault(item_id, []).append(path)
            return
        for child_id in inner["items"]:
            child = self.item(child_id)
            if use := child["inner"].get("use"):
                self._walk(use["id"], path if use["is_glob"] else f"{path}::{use['name']}")
            else:
                self._walk(child_id, f"{path}::{child['name']}")

    def _reexport_module(self, module: str, path: str) -> None:
        """Gives each item of one of this crate's modules a path below `path`, where another crate re-exports it."""
        pairs = [
            (item, own) for item, paths in self.own_paths.items() for own in paths if own.startswith(f"{module}::")
        ]
        if not pairs:
            raise ValueError(f"{path} re-exports {module}, which is not a public module of the dependency")
        for item_id, own in pairs:
            self.paths.setdefault(item_id, []).append(path + own.removeprefix(module))

    def name(self, item_id: int) -> str:
        if paths := self.paths.get(item_id) or self.own_paths.get(item_id):
            return paths[0]
        if foreign := self._in_dependency(item_id):
            return foreign[0].name(foreign[1])
        crate, *rest = self.document["paths"][str(item_id)]["path"]
        if public := PUBLIC_PATHS.get("::".join([crate, *rest])):
            return public
        if crate not in ("core", "alloc", "std"):
            return "::".join([crate, *rest])
        return str(rest[-1]) if rest[-1] in PRELUDE else "::".join(["std", *rest])

    def path(self, path: Json) -> str:
        name = self.name(path["id"])
        if not path["args"]:
            return name
        kind, args = tagged(path["args"])
        if kind == "parenthesized":
            return f"{name}({', '.join(map(self.type, args['inputs']))}){self.returns(args['output'])}"
        words = [arg.get("lifetime") or self.type(arg["type"]) for arg in args["args"]]
        words += [f"{c['name']} = {self.type(c['binding']['equality']['type'])}" for c in args["constraints"]]
        return f"{name}<{', '.join(words)}>" if words else name

    def returns(self, output: Json | None) -> str:
        return f" -> {self.type(output)}" if output else ""

    def type(self, value: Json) -> str:
        kind, inner = tagged(value)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "primitive" | "generic":
                return self.self_type if inner == "Self" else str(inner)
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' if len(inner) == 1 else ''})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                return f"&{inner['lifetime'] or ''} {'mut ' if inner['is_mutable'] else ''}{self.type(inner['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                traits = [self.path(bound["trait"]) for bound in inner["traits"]]
                return f"dyn {' + '.join(filter(None, [*traits, inner['lifetime']]))}"
        raise ValueError(f"types of kind {kind} are not supported")

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(bound.get("outlives") or self.path(bound["trait_bound"]["trait"]) for bound in bounds)

    def generics(self, *lists: Json) -> tuple[str, str]:
        """Merges generics, such as those of an impl and its method, into a parameter list and a where clause."""
        parameters, predicates = [], []
        for generics in lists:
            for parameter in generics["params"]:
                _, inner = tagged(parameter["kind"])
                if not inner.get("is_synthetic"):
                    bounds = self.bounds(inner.get("bounds", []))
                    parameters.append(f"{parameter['name']}: {bounds}" if bounds else parameter["name"])
            for kind, inner in map(tagged, generics["where_predicates"]):
                if kind == "lifetime_predicate":
                    predicates.append(f"{inner['lifetime']}: {' + '.join(inner['outlives'])}")
                else:
                    predicates.append(f"{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
        parameters.sort(key=lambda parameter: not parameter.startswith("'"))
        return (
            f"<{', '.join(parameters)}>" if parameters else "",
            f" where {', '.join(predicates)}" if predicates else "",
        )
