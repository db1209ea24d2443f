//! The names of callers from other regions at our nodes.

use std::fmt;
use std::str::FromStr;

use antiphon_wire::{CallerId, IdError};

/// A template for caller ids, with a placeholder for the caller's own name or id:
/// `choria={name}.us`, `{id}`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameTemplate {
    before: String,
    place: Place,
    after: String,
}

/// The part of the caller's id that replaces the placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// Everything after `=`, or the whole id if it contains none.
    Name,
    /// The whole id.
    Id,
}

/// The error for a text that is not a [`NameTemplate`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TemplateError {
    /// The template gives the same name to all callers.
    #[error("{text:?} gives all callers the same name: it must contain {{name}} or {{id}} once")]
    NoPlace {
        /// The text, as given.
        text: String,
    },
    /// The result is not a caller id for any caller.
    #[error(transparent)]
    Illegal(#[from] IdError),
}

impl Place {
    const ALL: [Self; 2] = [Self::Name, Self::Id];

    fn text(self) -> &'static str {
        match self {
            Self::Name => "{name}",
            Self::Id => "{id}",
        }
    }
}

impl NameTemplate {
    /// Returns true if the template is `{id}`. Callers then keep their ids, and our nodes treat
    /// them like our own callers with the same id.
    #[must_use]
    pub fn keeps_ids(&self) -> bool {
        self.place == Place::Id && self.before.is_empty() && self.after.is_empty()
    }

    /// Returns true if callers of two kinds, such as `okta=bob` and `choria=bob`, would get the
    /// same name.
    #[must_use]
    pub fn drops_kinds(&self) -> bool {
        self.place == Place::Name
    }

    /// Returns true if the template adds something to the caller's own id, for example the region.
    #[must_use]
    pub fn adds(&self) -> bool {
        let before = self.before.split_once('=').map_or(&*self.before, |(_, name)| name);
        !before.is_empty() || !self.after.is_empty()
    }

    /// Returns the name of a caller.
    pub fn apply(&self, caller_id: &str) -> Result<CallerId, IdError> {
        CallerId::try_from(self.fill(caller_id))
    }

    /// Fills in the template without any check. `caller_id` may also be a pattern with `*` for many
    /// callers.
    #[must_use]
    pub fn fill(&self, caller_id: &str) -> String {
        let own = match self.place {
            Place::Name => caller_id.split_once('=').map_or(caller_id, |(_, name)| name),
            Place::Id => caller_id,
        };
        format!("{}{own}{}", self.before, self.after)
    }
}

impl FromStr for NameTemplate {
    type Err = TemplateError;

    fn from_str(text: &str) -> Result<Self, TemplateError> {
        let found = Place::ALL.into_iter().find_map(|place| {
            let (before, after) = text.split_once(place.text())?;
            Some(Self { before: before.to_owned(), place, after: after.to_owned() })
        });
        let once = |template: &Self| {
            !template.before.contains(['{', '}']) && !template.after.contains(['{', '}'])
        };
        let template =
            found.filter(once).ok_or_else(|| TemplateError::NoPlace { text: text.to_owned() })?;
        template.apply("choria=x")?;
        Ok(template)
    }
}

impl fmt::Display for NameTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.before, self.place.text(), self.after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(template: &str, caller_id: &str) -> String {
        let template: NameTemplate = template.parse().unwrap();
        template.apply(caller_id).unwrap().to_string()
    }

    #[test]
    fn a_name_is_all_after_the_equals_sign_and_an_id_is_whole() {
        assert_eq!(
            named("choria={name}.us", "choria=alice.mcollective"),
            "choria=alice.mcollective.us"
        );
        assert_eq!(named("up={name}@us", "alice"), "up=alice@us");
        assert_eq!(named("{id}.us", "okta=bob"), "okta=bob.us");
        assert_eq!(named("{id}", "choria={name}"), "choria={name}", "callers write no templates");
    }

    #[test]
    fn a_template_tells_callers_apart() {
        for bad in ["", "choria=us", "{name}{name}", "{name}{id}", "{other}", "{name}\n"] {
            assert!(bad.parse::<NameTemplate>().is_err(), "{bad:?}");
        }
        let adds = |text: &str| text.parse::<NameTemplate>().unwrap().adds();
        assert!(adds("choria={name}.us") && adds("{id}.us") && adds("up=us-{name}"));
        assert!(!adds("choria={name}") && !adds("{id}") && !adds("{name}"));
    }
}
