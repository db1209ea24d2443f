//! Decides which events a query asks for.

use antiphon_core::{AuditedRequest, AuditedTarget};

use super::{AuditEvent, AuditQuery};

/// Length of the ends of ids in [`AuditQuery::id_ends`], in characters.
const ID_END: usize = 8;

/// The result of comparing an event with a query, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Match<'a> {
    /// The query does not ask for the event.
    No,
    /// The event would match, but the name of this caller only begins with the wanted name.
    SimilarCaller(&'a str),
    /// The query asks for the event.
    Yes,
}

impl AuditQuery {
    /// Compares an event with everything in the query but its times.
    pub fn compare<'a>(&self, event: &'a AuditEvent) -> Match<'a> {
        if !self.id_ends.is_empty() {
            let id = event.request().map(|entry| id_end(&entry.request));
            return Match::of(id.is_some_and(|end| self.id_ends.contains(end)));
        }
        let is_general = self.agent.is_none() && self.request.is_none() && self.node.is_none();
        let is_unfiltered = is_general && self.caller.is_none();
        match event {
            AuditEvent::Request(entry)
            | AuditEvent::Received(entry)
            | AuditEvent::Claimed(entry) => {
                let content = entry.content.as_ref();
                let (caller, agent) =
                    (content.map_or("", |all| &all.caller), content.map(|all| all.agent.as_str()));
                match self.of_request(caller, agent, &entry.request) {
                    found if found != Match::No && self.may_reach(entry) => found,
                    Match::No | Match::SimilarCaller(_) | Match::Yes => Match::No,
                }
            }
            AuditEvent::Signature(signed) if self.node.is_none() => {
                let id = signed.request_id.as_deref().unwrap_or_default();
                let of = |caller| self.of_request(caller, signed.agent.as_deref(), id);
                of(&signed.caller).max(of(&signed.vouched_as))
            }
            AuditEvent::Command { operator, .. } | AuditEvent::Order { operator, .. }
                if is_general =>
            {
                // An operator is described in words: `root (uid 0, pid 7)`.
                let words = operator.split([' ', '(', ')', ',', '"']);
                let is_quoted = |name: &String| name.contains(' ') && operator.contains(name);
                let quoted = Match::of(self.caller.as_ref().is_some_and(is_quoted));
                words.map(|word| self.of_caller(word)).fold(quoted, Match::max)
            }
            // The outcome of a request is a part of that request.
            AuditEvent::Outcome(entry) => Match::of(is_unfiltered && entry.request.is_empty()),
            AuditEvent::SignatureRefused { .. }
            | AuditEvent::Overflow { .. }
            | AuditEvent::Bucket { .. }
            | AuditEvent::Removed { .. } => Match::of(is_unfiltered),
            AuditEvent::Listening
            | AuditEvent::NotListening
            | AuditEvent::Ended { .. }
            | AuditEvent::ClockJump { .. }
            | AuditEvent::Missing { .. } => Match::Yes,
            AuditEvent::Signature(_)
            | AuditEvent::Command { .. }
            | AuditEvent::Order { .. }
            | AuditEvent::Continued { .. }
            | AuditEvent::Unknown => Match::No,
        }
    }

    fn of_request<'a>(&self, caller: &'a str, agent: Option<&str>, id: &str) -> Match<'a> {
        let to_agent = self.agent.is_none() || self.agent.as_deref() == agent;
        let has_id = self.request.as_ref().is_none_or(|begin| id.starts_with(begin.as_str()));
        self.of_caller(caller).min(Match::of(to_agent && has_id))
    }

    /// Compares a caller id such as `choria=ann.lee.mcollective` with the wanted name, which may be
    /// the whole id, `ann.lee.mcollective` or `ann.lee`.
    fn of_caller<'a>(&self, caller: &'a str) -> Match<'a> {
        let Some(name) = self.caller.as_ref() else { return Match::Yes };
        let certificate = caller.split_once('=').map_or(caller, |(_, certificate)| certificate);
        if caller == name || certificate == name {
            return Match::Yes;
        }
        match certificate.strip_prefix(name.as_str()).filter(|rest| rest.starts_with('.')) {
            None => Match::No,
            Some(".mcollective" | ".privileged.mcollective") => Match::Yes,
            // Choria adds only those endings to a login, so this is another user.
            Some(rest) if rest.ends_with(".mcollective") => Match::SimilarCaller(caller),
            Some(_) => Match::Yes,
        }
    }

    /// Returns true if the request names the wanted node, or if the log cannot exclude that node.
    fn may_reach(&self, entry: &AuditedRequest) -> bool {
        let Some(node) = &self.node else { return true };
        let is_it = |name: &str| {
            name.split_at_checked(node.len()).is_some_and(|(host, domain)| {
                host.eq_ignore_ascii_case(node) && (domain.is_empty() || domain.starts_with('.'))
            })
        };
        entry.content.as_ref().is_some_and(|content| match content.target {
            AuditedTarget::All | AuditedTarget::Service => true,
            AuditedTarget::Named => entry.lacks_names() || entry.has_node(is_it),
        })
    }
}

impl Match<'_> {
    fn of(matches: bool) -> Self {
        if matches { Self::Yes } else { Self::No }
    }
}

/// Returns the end of a request id. Ids of protocol v2 begin with the time, so their ends differ more.
pub fn id_end(id: &str) -> &str {
    let at = id.char_indices().rev().nth(ID_END - 1).map_or(0, |(at, _)| at);
    id.get(at..).unwrap_or(id)
}

#[cfg(test)]
mod tests {
    use antiphon_core::AuditedContent;

    use super::*;

    fn request(caller: &str, target: AuditedTarget) -> AuditedRequest {
        let content = AuditedContent { caller: caller.to_owned(), target, ..Default::default() };
        AuditedRequest { content: Some(content), messages: 1, ..AuditedRequest::default() }
    }

    fn of_caller(name: &str) -> AuditQuery {
        AuditQuery { caller: Some(name.to_owned()), ..AuditQuery::default() }
    }

    #[test]
    fn a_login_finds_its_user_and_no_other() {
        let lee = "choria=ann.lee.mcollective";
        for (name, caller, expected) in [
            ("ann.lee", lee, Match::Yes),
            ("ann.lee.mcollective", lee, Match::Yes),
            (lee, lee, Match::Yes),
            ("ann.kim", lee, Match::No),
            ("ann.l", lee, Match::No),
            ("ann", lee, Match::SimilarCaller(lee)),
            ("ann", "choria=ann.mcollective", Match::Yes),
            ("ann", "choria=ann.privileged.mcollective", Match::Yes),
            ("ann.lee", "choria=ann.lee.us", Match::Yes),
            ("ann.lee", "up=ann.lee", Match::Yes),
        ] {
            let event = AuditEvent::Request(Box::new(request(caller, AuditedTarget::All)));
            assert_eq!(of_caller(name).compare(&event), expected, "{name} and {caller}");
        }
    }

    #[test]
    fn an_operator_is_found_by_a_whole_word() {
        let (command, detail) = ("drain".to_owned(), String::new());
        let event = AuditEvent::Command { operator: "joanna (uid 7)".to_owned(), command, detail };
        let found = |name| of_caller(name).compare(&event) == Match::Yes;
        assert_eq!(["joanna", "uid 7", "ann"].map(found), [true, true, false]);
    }

    #[test]
    fn a_node_finds_the_requests_that_may_have_reached_it() {
        let names = |count: u64| (0..count).map(|at| format!("web-{at}.example.net")).collect();
        let found = |entry: &AuditedRequest, node: &str| {
            let query = AuditQuery { node: Some(node.to_owned()), ..AuditQuery::default() };
            query.compare(&AuditEvent::Request(Box::new(entry.clone()))) == Match::Yes
        };
        let mut named = request("a", AuditedTarget::Named);
        named.add_nodes(names(3000), 3000);
        assert!(found(&named, "web-317") && found(&named, "WEB-2999.example.net"));
        assert!(!found(&named, "web-3000") && !found(&named, "web"));
        assert!(found(&request("a", AuditedTarget::All), "web-317"));
        let old = AuditedRequest { nodes: names(100), ..request("a", AuditedTarget::Named) };
        assert!(found(&AuditedRequest { messages: 500, ..old.clone() }, "web-317"));
        assert!(!found(&AuditedRequest { messages: 100, ..old }, "web-317"));
    }
}
