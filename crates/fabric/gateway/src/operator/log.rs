//! The log of the process. Its filter can be changed while the process runs.

use std::sync::OnceLock;

use tracing_subscriber::{
    EnvFilter, Registry, filter::ParseError, layer::SubscriberExt, reload, util::SubscriberInitExt,
};

use crate::config::Log;

/// Environment variable that takes precedence over `[log] filter`.
const FILTER_VARIABLE: &str = "ANTIPHON_LOG";

/// Changes the filter of the log. Unset if the log was not set up by this module.
static HANDLE: OnceLock<reload::Handle<EnvFilter, Registry>> = OnceLock::new();

/// The reason why the filter cannot be changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogError {
    /// The text is not a valid filter.
    #[error("{0}")]
    Filter(#[from] ParseError),
    /// The log was not set up by this module, or has ended.
    #[error("the gateway has not set up this log")]
    Foreign,
}

/// Starts to log to stderr. If the process already has a log, that one stays.
pub(crate) fn start(log: &Log) {
    let outranking = std::env::var(FILTER_VARIABLE).unwrap_or_default();
    let (filter, wrong) = first_filter(&outranking, &log.filter);
    let (filter, handle) = reload::Layer::new(filter);
    let lines = tracing_subscriber::fmt::layer().with_writer(antiphon_host::log::writer);
    let registry = tracing_subscriber::registry().with(filter);
    let started = if log.json {
        registry.with(lines.json()).try_init()
    } else {
        registry.with(lines.with_ansi(false)).try_init()
    };
    match started {
        Ok(()) => {
            HANDLE.get_or_init(|| handle);
            if let Some(error) = wrong {
                let holds = &log.filter;
                tracing::warn!(%error, holds, "{FILTER_VARIABLE} is not a valid filter");
            }
        }
        Err(error) => tracing::debug!(%error, "the log was already set up"),
    }
}

/// Returns the current filter, or `None` if the log was not set up by this module.
pub(crate) fn filter() -> Option<String> {
    HANDLE.get()?.with_current(ToString::to_string).ok()
}

/// Replaces the filter. Operators' changes are still logged, whatever the filter is.
pub(crate) fn set_filter(text: &str) -> Result<(), LogError> {
    let filter = audited(text.parse()?);
    HANDLE.get().ok_or(LogError::Foreign)?.reload(filter).map_err(|_| LogError::Foreign)
}

/// Applies a changed `[log] filter`, unless the environment variable takes precedence.
pub(crate) fn configure(log: &Log) {
    let outranking = std::env::var(FILTER_VARIABLE).unwrap_or_default();
    if let Some(Err(error)) =
        HANDLE.get().map(|handle| handle.reload(first_filter(&outranking, &log.filter).0))
    {
        tracing::warn!(%error, "cannot change the log filter");
    }
}

/// Returns the filter in `outranking`, or the configured one if that is empty or invalid. Also
/// returns the error if it is invalid.
fn first_filter(outranking: &str, configured: &str) -> (EnvFilter, Option<ParseError>) {
    let configured = || EnvFilter::new(configured);
    let (filter, wrong) = match outranking.trim() {
        "" => (configured(), None),
        text => {
            text.parse().map_or_else(|error| (configured(), Some(error)), |filter| (filter, None))
        }
    };
    (audited(filter), wrong)
}

/// Adds the audit log to a filter.
fn audited(filter: EnvFilter) -> EnvFilter {
    match "antiphon::audit=info".parse() {
        Ok(directive) => filter.add_directive(directive),
        Err(_) => filter,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_audit_log_passes_every_filter() {
        let first = |outranking, configured| {
            let (filter, wrong) = first_filter(outranking, configured);
            let mut directives: Vec<_> = filter.to_string().split(',').map(str::to_owned).collect();
            directives.sort();
            (directives, wrong.is_some())
        };
        let with = |level: &str| vec!["antiphon::audit=info".to_owned(), level.to_owned()];
        assert_eq!(first("", "error"), (with("error"), false));
        assert_eq!(first(" ", "info"), (with("info"), false));
        assert_eq!(first("off", "info"), (with("off"), false));
        assert_eq!(first("a=b=c", "info"), (with("info"), true));
        assert_eq!(first("antiphon::audit=off,debug", "info"), (with("debug"), false));
    }
}
