//! Makes `quorate_node` in a log filter select the whole node.
//!
//! The target of an event is the module that emits it, and a node consists of several crates. Operators should not have to know
//! which: `quorate_node=debug` covers all of them.

const OTHER_CRATES: [&str; 4] = ["quorate_config", "quorate_net", "quorate_runtime", "quorate_store"];

/// Extends a filter in the syntax of `tracing_subscriber::EnvFilter` with directives for the other crates of the node.
#[must_use]
pub fn expand(filter: &str) -> String {
    let mut expanded = String::new();
    for directive in filter.split(',').map(str::trim) {
        let (target, rest) = directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()));
        if target == "quorate_node" {
            expanded.extend(OTHER_CRATES.map(|other| format!("{other}{rest},")));
        }
    }
    // Of two directives with the same target, the later one wins. That must be the operator's own.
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
            ("quorate_node=warn,quorate_node::api::limits=debug", "api"),
            ("quorate_store::log=debug", "log"),
            ("quorate_store=warn,quorate_node=debug", "api tls http config abort"),
            ("quorate_store=debug,quorate_node=warn", "log state"),
        ] {
            assert_eq!(selected(filter), expected, "{filter}");
        }
    }
}
