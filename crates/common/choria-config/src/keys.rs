//! The keys that Choria knows, and how Antiphon's clients and nodes treat each of them.

mod table;

use std::path::PathBuf;

use crate::file::{Setting, Settings};
pub use table::keys;

/// The program that reads the settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A client, which reads `client.conf`.
    Client,
    /// A node, which reads `server.conf`.
    Node,
}

/// The way in which a program treats a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeySupport {
    /// The program supports the key.
    Honoured,
    /// The program ignores the key. This is safe: the program has no feature that the key could
    /// forbid, restrict or authenticate.
    Ignored,
    /// The program rejects the key, because ignoring it would permit, extend or weaken something.
    /// The text is the instruction for the user.
    Refused(RejectedValues, &'static str),
}

/// The values for which a key is rejected. Other values describe what the program does anyway.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectedValues {
    /// Every value.
    Set,
    /// Only the values that Choria reads as true.
    On,
}

/// One key, or a family of keys with a common pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key {
    /// The name. A `*` in it matches one or more parts that the user chooses.
    pub name: &'static str,
    /// The way in which a client treats it.
    pub client: KeySupport,
    /// The way in which a node treats it.
    pub node: KeySupport,
}

/// A setting that the program does not support but must not ignore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The key.
    pub key: String,
    /// The instruction for the user, as a sentence without the key.
    pub instead: &'static str,
    /// The file that sets it.
    pub file: PathBuf,
    /// The line number in that file.
    pub line: usize,
}

impl Key {
    /// Returns the key with this name, or the family that contains it. `None` if Choria does not
    /// know the key either.
    pub fn find(name: &str) -> Option<&'static Self> {
        let exact = keys().iter().find(|key| key.name == name);
        exact.or_else(|| keys().iter().find(|key| key.covers(name)))
    }

    /// Returns the way in which `reader` treats this key.
    pub fn support(&self, reader: Reader) -> KeySupport {
        match reader {
            Reader::Client => self.client,
            Reader::Node => self.node,
        }
    }

    fn covers(&self, name: &str) -> bool {
        let Some((before, after)) = self.name.split_once('*') else { return false };
        let between = name.strip_prefix(before).and_then(|rest| rest.strip_suffix(after));
        between.is_some_and(|between| !between.is_empty())
    }
}

impl KeySupport {
    /// Returns the instruction for the user if a key with this value is rejected.
    fn refuses(self, value: &str) -> Option<&'static str> {
        match self {
            Self::Refused(when, instead) => when.holds(value).then_some(instead),
            Self::Honoured | Self::Ignored => None,
        }
    }
}

impl RejectedValues {
    fn holds(self, value: &str) -> bool {
        match self {
            Self::Set => true,
            Self::On => crate::parse_boolean(value) == Some(true),
        }
    }
}

impl Settings {
    /// Returns every setting that `reader` does not support but must not ignore.
    pub fn refusals(&self, reader: Reader) -> Vec<Refusal> {
        let refusal = |(name, setting): (&str, &Setting)| {
            let instead = match Key::find(name) {
                Some(key) => key.support(reader).refuses(&setting.value),
                None => {
                    let support = Key::find(&name.to_lowercase())?.support(reader);
                    (support != KeySupport::Ignored)
                        .then_some("write the key in lower case, as Choria does")
                }
            };
            let (file, line) = (setting.file.clone(), setting.line);
            Some(Refusal { key: name.to_owned(), instead: instead?, file, line })
        };
        self.iter().filter_map(refusal).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of keys that go-choria 0.29.4 reads into `config.Config` and
    /// `config.ChoriaPluginConfig`.
    const CHORIA_KEYS: usize = 163;

    #[test]
    fn every_key_of_choria_has_its_place() {
        let names: Vec<_> = keys().iter().map(|key| key.name).collect();
        let mut sorted = names.clone();
        sorted.sort_unstable();
        sorted.dedup();
        assert_eq!(names, sorted, "the table is in order, each key once");
        let families = names.iter().filter(|name| name.contains('*')).count();
        assert_eq!(names.len() - families - table::BEYOND_CONFIG.len(), CHORIA_KEYS);
        assert!(table::BEYOND_CONFIG.iter().all(|name| names.contains(name)));
    }

    #[test]
    fn refusals_say_what_to_do_instead_and_where_the_setting_is() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("server.conf");
        let text = "identity = n1\nplugin.security.server_anon_tls = yes\nplugin.shell.activate_agent = no\n\
            plugin.choria.server.provision = false\nunknown = 1\n";
        std::fs::write(&path, text).unwrap();
        let mut settings = Settings::default();
        settings.read(&path, "").unwrap();

        let refusals = settings.refusals(Reader::Node);
        let [refusal] = &*refusals else { panic!("one is refused: {refusals:?}") };
        assert_eq!((&*refusal.key, refusal.line), ("plugin.security.server_anon_tls", 2));
        assert!(refusal.instead.contains("plugin.security.provider"), "{refusal:?}");
        assert_eq!(refusal.file, path);
        assert!(settings.refusals(Reader::Client).is_empty());
    }

    #[test]
    fn a_key_in_capitals_is_not_passed_over() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("client.conf");
        let text = "Plugin.Choria.Require_Client_Filter = true\nLogLevel = warn\nNo.Such = 1\n";
        std::fs::write(&path, text).unwrap();
        let mut settings = Settings::default();
        settings.read(&path, "").unwrap();
        let refusals = settings.refusals(Reader::Client);
        let [refusal] = &*refusals else { panic!("one is refused: {refusals:?}") };
        assert_eq!((refusal.line, refusal.instead.contains("lower case")), (1, true));
    }

    #[test]
    fn a_family_covers_what_users_name() {
        assert_eq!(
            Key::find("plugin.security.issuer.acme.public").unwrap().client,
            KeySupport::Ignored
        );
        assert!(Key::find("plugin.security.issuer..public").is_none());
        assert!(Key::find("no.such.key").is_none());
    }
}
