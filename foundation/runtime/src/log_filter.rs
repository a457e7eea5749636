//! Makes `quorate_node` in a log filter select the whole node.
//!
//! The target of an event is the module that emits it, and a node consists of several crates. Operators should not have to know
//! which: `quorate_node=debug` covers all of them, and `quorate_node::store=debug` covers `quorate_store`.

const NODE: &str = "quorate_node";

/// A path below [`NODE`], and the target of the events that it stands for.
const ALIASES: &[(&str, &str)] = &[
    ("quorate_node", "quorate_net"),
    ("quorate_node", "quorate_runtime"),
    ("quorate_node::api::actions", "quorate_node::api::admin::actions"),
    ("quorate_node::api::intake", "quorate_node::api::limits::intake"),
    ("quorate_node::api::metrics", "quorate_node::api::monitoring::metrics"),
    ("quorate_node::api::paced", "quorate_node::api::limits::paced"),
    ("quorate_node::background::activity", "quorate_node::activity"),
    ("quorate_node::config", "quorate_config"),
    ("quorate_node::health::abort", "quorate_runtime::abort"),
    ("quorate_node::membership::join", "quorate_node::join"),
    ("quorate_node::store", "quorate_store"),
];

/// Extends a filter in the syntax of `tracing_subscriber::EnvFilter` with directives for the other crates of the node.
#[must_use]
pub fn expand(filter: &str) -> String {
    let mut directives: Vec<(&str, &str)> = filter
        .split(',')
        .map(str::trim)
        .filter(|directive| directive.starts_with(NODE))
        .map(|directive| directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len())))
        .collect();
    // Of two directives with the same target, the later one wins. That must be the more specific one, or the operator's own.
    directives.sort_by_key(|(target, _)| target.len());
    let mut expanded = String::new();
    for (target, rest) in directives {
        for (alias, actual) in ALIASES.iter().filter(|(_, actual)| !actual.starts_with(target)) {
            if let Some(suffix) = target.strip_prefix(alias).or(alias.starts_with(target).then_some("")) {
                expanded.extend([actual, suffix, rest, ","]);
            }
        }
    }
    expanded + filter
}

#[cfg(test)]
mod tests {
    use tracing::{Level, enabled, subscriber::with_default};
    use tracing_subscriber::EnvFilter;

    use super::*;

    /// The modules whose debug events pass the filter.
    fn selected(filter: &str) -> String {
        let filter = EnvFilter::try_new(expand(filter)).unwrap();
        let modules = with_default(tracing_subscriber::fmt().with_env_filter(filter).finish(), || {
            [
                enabled!(target: "quorate_node::api::limits::intake", Level::DEBUG).then_some("api"),
                enabled!(target: "quorate_store::log::flusher", Level::DEBUG).then_some("log"),
                enabled!(target: "quorate_store::state", Level::DEBUG).then_some("state"),
                enabled!(target: "quorate_net::tls::listener", Level::DEBUG).then_some("tls"),
                enabled!(target: "quorate_net::http::server", Level::DEBUG).then_some("http"),
                enabled!(target: "quorate_config::cluster", Level::DEBUG).then_some("config"),
                enabled!(target: "quorate_runtime::abort", Level::DEBUG).then_some("abort"),
                enabled!(target: "quorate_client::routing", Level::DEBUG).then_some("client"),
            ]
        });
        modules.into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_filter_that_names_the_node_selects_all_of_its_crates() {
        for (filter, expected) in [
            ("info", ""),
            ("info,quorate_node=debug", "api log state tls http config abort"),
            ("quorate_node", "api log state tls http config abort"),
            ("debug,quorate_node=off", "client"),
            ("quorate_node::api::intake=debug", "api"),
            ("quorate_node=warn,quorate_node::api::limits=debug", "api"),
            ("quorate_node::store=debug", "log state"),
            ("quorate_node::store::log=debug", "log"),
            ("quorate_node::tls=debug,quorate_node::health=debug", "tls abort"),
            ("quorate_node::store=warn,quorate_node=debug", "api tls http config abort"),
            ("quorate_store=debug,quorate_node=warn", "log state"),
        ] {
            assert_eq!(selected(filter), expected, "{filter}");
        }
    }
}
