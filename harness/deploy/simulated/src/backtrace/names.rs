//! Classifies functions by their names.

/// The starts of the names of the functions in the runtimes of C, C++, Rust and Go.
#[rustfmt::skip]
const RUNTIME_PREFIXES: [&str; 15] = [
    "_", "std::", "core::", "alloc::", "<std::", "<&std::", "<core::", "<alloc::", "syscall.", "runtime.", "runtime/",
    "internal/", "os.", "io.", "bufio.",
];
/// The first elements of the paths of Go's standard library, and the prefixes of its compiler's own functions.
const GO_PACKAGES: &str = "archive bufio bytes cmp compress container context crypto database debug embed encoding errors \
    expvar flag fmt go hash html image index internal io iter log maps math mime net os path plugin reflect regexp runtime \
    slices sort strconv strings sync syscall testing text time type unicode unique vendor weak";
/// GCC appends these to the name of a function that it has split or specialized.
const COMPILER_SUFFIXES: [&str; 5] = [".part.", ".constprop.", ".isra.", ".cold", ".lto_priv."];

pub(super) fn has_runtime_prefix(function: &str) -> bool {
    // Go names a package outside of any module after its directory, as in `_/home/store`.
    !function.starts_with("_/") && RUNTIME_PREFIXES.iter().any(|prefix| function.starts_with(prefix))
}

/// The name that a function has at every optimization level.
pub(super) fn source_name(symbol: &str) -> &str {
    let end = COMPILER_SUFFIXES.iter().filter_map(|suffix| symbol.find(suffix)).min();
    &symbol[..end.unwrap_or(symbol.len())]
}

pub(super) fn is_standard_library(function: &str, is_go: bool) -> bool {
    if !is_go {
        return has_runtime_prefix(function);
    }
    // The receiver and the type arguments may have paths of their own.
    let name = function.split(['(', '[']).next().unwrap_or(function);
    // A module's path starts with a host, such as `go.etcd.io`. The assembly routines of the runtime have no package.
    match name.split_once([':', '/']).or_else(|| name.split_once('.')) {
        Some((first, _)) => first.starts_with("type..") || GO_PACKAGES.split_whitespace().any(|listed| listed == first),
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::is_standard_library;

    #[test]
    fn functions_of_go_belong_to_the_first_element_of_their_path() {
        for (function, is_standard) in [
            ("go/parser.init", true),
            ("sync.(*Mutex).Lock", true),
            ("slices.Sort[example.org/store.Key]", true),
            ("type:.eq.example.org/store.Key", true),
            ("type..eq.example.org/store.Key", true),
            ("memeqbody", true),
            ("main.main", false),
            ("_/home/store.Open", false),
            ("store/cache.(*Cache).Get", false),
            ("go.etcd.io/etcd/raft.(*node).run", false),
            ("net.example/store.Open", false),
        ] {
            assert_eq!(is_standard_library(function, true), is_standard, "{function}");
        }
    }
}
