//! The meaning of the lines in the log of a Puppet run. Nodes use it to select the lines that they return,
//! and clients to explain a run.
//!
//! The source of a line shows what it is about:
//!
//! | source | line |
//! |---|---|
//! | `/Stage[main]/Web/File[/etc/motd]/content` | a property has changed, would change or has failed; also its diff |
//! | `/Stage[main]/Web/Exec[migrate]/returns` | the same, and each line of the command's output |
//! | `/Stage[main]/Web/Service[app]` | the resource was refreshed or skipped, or has failed |
//! | `Class[Web]`, `Stage[main]`, `Web::Vhost[shop]` | a container passes a refresh on |
//! | `/File[/var/cache/puppet/lib/a.rb]/ensure` | the download of plugins, which is not part of the catalog |
//! | `Puppet` | the run as a whole |
//!
//! Sources: `puppetlabs/puppet` `lib/puppet/transaction/resource_harness.rb` and `event_manager.rb`.

use std::collections::BTreeMap;

use crate::package_error;

/// Puppet's levels from `err` upwards (`lib/puppet/util/log.rb`).
const ERROR_LEVELS: [&str; 4] = ["err", "alert", "emerg", "crit"];
/// The beginning of the source of each resource in a catalog.
const CATALOG_SOURCE: &str = "/Stage[";
/// The number of lines that are kept from the end of a failed exec's output.
const OUTPUT_LINES_MAX: usize = 3;
/// The same if the last line is a package manager's error, because apt prints the reason well above that.
const PACKAGE_OUTPUT_LINES_MAX: usize = 7;

/// A line of the log. Its message may contain secrets, such as the diff of a file.
#[derive(Clone, Copy, Debug)]
pub struct LogLine<'a> {
    /// The level, such as `notice`.
    pub level: &'a str,
    /// The path of a resource or of its property, or the part of Puppet that has logged the line.
    pub source: &'a str,
    /// The text, which may have several lines.
    pub message: &'a str,
}

/// The effect of a run on a resource, in ascending order of importance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceChange {
    /// The resource would be refreshed. Puppet does not count it as out of sync.
    PendingRefresh,
    /// A property would change without `noop`.
    Pending,
    /// The resource was refreshed, for example by restarting a service.
    Refreshed,
    /// A property has changed.
    Changed,
}

/// The lines about one resource, by their positions in the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResourceLines {
    /// The first error, if the resource has failed.
    pub failure: Option<usize>,
    /// The last lines of the output of a failed exec.
    pub output: Vec<usize>,
    /// The most important change, unless the resource has failed.
    pub change: Option<(ResourceChange, usize)>,
}

impl ResourceChange {
    /// Returns a message without any value, which [`resource_lines`] takes for this change.
    pub fn message(self) -> &'static str {
        match self {
            Self::PendingRefresh => "Would have triggered 'refresh'",
            Self::Pending => "would change (noop)",
            Self::Refreshed => "Triggered 'refresh'",
            Self::Changed => "changed",
        }
    }
}

impl<'a> LogLine<'a> {
    /// Returns true for an error. A resource with `loglevel => err` logs its diff at that level too,
    /// which is not an error.
    pub fn is_error(&self) -> bool {
        ERROR_LEVELS.contains(&self.level) && !self.is_diff()
    }

    /// Returns true if the line shows that the run has applied its cached catalog. Its level is `info`.
    pub fn is_cached_catalog(&self) -> bool {
        self.source == "Puppet" && self.message.starts_with("Using cached catalog")
    }

    /// Returns the resource that the line is about, such as `Exec[a]` for `/Stage[main]/Web/Exec[a]/returns`.
    pub fn resource(&self) -> Option<&'a str> {
        let path = self.source.get(..=self.source.rfind(']')?)?;
        // A title may contain slashes and brackets, and these need not be balanced.
        let mut depth = 0_usize;
        let mut resource = None;
        for (at, character) in path.char_indices() {
            match character {
                '[' => depth += 1,
                ']' => depth = depth.saturating_sub(1),
                '/' if depth == 0 => {
                    resource =
                        path.get(at + 1..).filter(|rest| begins_with_type(rest)).or(resource);
                }
                _ => {}
            }
        }
        resource
    }

    fn property(&self) -> Option<&'a str> {
        self.source.rsplit_once(']')?.1.strip_prefix('/')
    }

    /// Returns true for the diff of a resource. Puppet begins it with a line feed, whichever program has
    /// made it.
    fn is_diff(&self) -> bool {
        self.source.starts_with('/')
            && (self.message.starts_with('\n') || self.message.contains("\n@@ -"))
    }

    fn is_pending(&self) -> bool {
        self.message.trim_end().trim_end_matches(" (corrective)").ends_with("(noop)")
    }

    fn change(&self) -> Option<ResourceChange> {
        if self.property().is_none() {
            let refreshes = [ResourceChange::PendingRefresh, ResourceChange::Refreshed];
            return refreshes.into_iter().find(|it| self.message.starts_with(it.message()));
        }
        if self.is_diff() || self.message.starts_with("audit change:") {
            return None;
        }
        Some(if self.is_pending() { ResourceChange::Pending } else { ResourceChange::Changed })
    }
}

/// Returns the lines of each resource of the catalog that has changed, would change or has failed, by its
/// type and title.
pub fn resource_lines<'a>(log: &[LogLine<'a>]) -> BTreeMap<&'a str, ResourceLines> {
    let mut resources = BTreeMap::<_, ResourceLines>::new();
    for (position, line) in log.iter().enumerate() {
        // At the level `debug`, properties also log their relationships and the output of `unless`.
        let is_relevant = line.source.starts_with(CATALOG_SOURCE) && line.level != "debug";
        let Some(resource) = line.resource().filter(|_| is_relevant) else { continue };
        // With `loglevel => err`, a `notify` and a pending change are errors that fail nothing.
        if line.is_error() && !resource.starts_with("Notify[") && !line.is_pending() {
            resources.entry(resource).or_default().failure.get_or_insert(position);
            continue;
        }
        let Some(change) = line.change() else { continue };
        let lines = resources.entry(resource).or_default();
        lines.change = lines.change.max(Some((change, position)));
        let is_output = resource.starts_with("Exec[") && line.property() == Some("returns");
        if is_output && !line.message.trim().is_empty() {
            lines.output.push(position);
        }
    }
    for lines in resources.values_mut() {
        let last = lines.output.last().and_then(|position| log.get(*position));
        let kept = match last.filter(|_| lines.failure.is_some()) {
            Some(line) if package_error::is_error(line.message) => PACKAGE_OUTPUT_LINES_MAX,
            Some(_) => OUTPUT_LINES_MAX,
            None => 0,
        };
        lines.output.drain(..lines.output.len().saturating_sub(kept));
        lines.change = lines.change.filter(|_| lines.failure.is_none());
    }
    resources
}

/// Returns true if a text begins like `File[` or `Web::Vhost[`.
fn begins_with_type(text: &str) -> bool {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_:".contains(c));
    text.starts_with(|c: char| c.is_ascii_uppercase()) && rest.starts_with('[')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line<'a>(level: &'a str, source: &'a str, message: &'a str) -> LogLine<'a> {
        LogLine { level, source, message }
    }

    #[test]
    fn resource_is_found_whatever_its_title_contains() {
        for resource in ["File[/etc/a[1]/b]", "Exec[echo a]/b]", "Exec[ls /Home[a]]", "Exec[a[]"] {
            for property in ["", "/returns"] {
                let source = format!("/Stage[main]/Web/Web::Vhost[a/b]/{resource}{property}");
                assert_eq!(line("err", &source, "").resource(), Some(resource));
            }
        }
        assert_eq!(line("notice", "Class[Web]", "").resource(), None);
    }

    #[test]
    fn diff_is_neither_an_error_nor_a_change() {
        let diff = line("err", "/Stage[main]/A/File[/a]/content", "\n1c1\n< secret\n---\n> other");
        assert!(!diff.is_error());
        assert!(resource_lines(&[diff]).is_empty());
    }

    #[test]
    fn plugins_relationships_and_audits_are_not_changes() {
        let log = [
            line("notice", "/File[/var/cache/puppet/lib/a.rb]/ensure", "defined content as 'x'"),
            line("debug", "/Stage[main]/A/File[/a]/notify", "notify to Service[a]"),
            line("notice", "/Stage[main]/A/File[/a]/mode", "audit change: newly-recorded value 1"),
        ];
        assert!(resource_lines(&log).is_empty());
    }

    #[test]
    fn message_of_a_change_is_read_as_that_change() {
        use ResourceChange::{Changed, Pending, PendingRefresh, Refreshed};
        let (resource, property) =
            ("/Stage[main]/A/Service[a]", "/Stage[main]/A/Service[a]/ensure");
        for (change, source) in [
            (Changed, property),
            (Pending, property),
            (Refreshed, resource),
            (PendingRefresh, resource),
        ] {
            let resources = resource_lines(&[line("notice", source, change.message())]);
            assert_eq!(resources["Service[a]"].change, Some((change, 0)));
        }
    }
}
