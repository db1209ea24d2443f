//! Warnings about requests that work, but perhaps not as the user expects.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use antiphon_playbook::ActionRules;

use super::ReqArgs;
use crate::cli::console::Console;
use crate::request::ddl::{Action, load};
use crate::run::rollout::followed_work;

/// Warns of a damaged DDL of the site, which may be the reason why a request is refused.
pub(super) fn after_refusal(request: &ReqArgs, libraries: &[PathBuf], console: &mut Console) {
    if let Some(warning) = load(&request.agent, libraries).ok().and_then(|loaded| loaded.warning())
    {
        console.warn(&warning);
    }
}

/// Warns of a damaged DDL of the site, and of inputs with conflicting values. Prints nothing unless
/// standard error is a terminal, so that a working cron job sends no mail.
pub(super) fn before_request(request: &ReqArgs, libraries: &[PathBuf], console: &mut Console) {
    if !console.progress {
        return;
    }
    let Ok(loaded) = load(&request.agent, libraries) else { return };
    if let Some(warning) = loaded.warning() {
        console.warn(&warning);
    }
    let Ok(action) = loaded.ddl.action(&request.action) else { return };
    let work = followed_work(&request.agent, &request.action);
    if let Some(advice) =
        work.and_then(|work| work.advice_on_inputs(&action.inputs(&request.inputs).ok()?))
    {
        console.say(&format!("note: {advice}"));
    }
    for (name, last) in conflicting_inputs(action, &request.inputs) {
        console.warn(&format!(
            "input {name:?} is given more than once; only its last value, {last:?}, is sent"
        ));
    }
}

/// Warns that `--stop-at` will not notice failed work, in a job that does not follow it.
pub(super) fn before_sending(request: &ReqArgs, console: &mut Console) {
    let rules = ActionRules::of(&request.agent, &request.action);
    if request.batch.stop_at.is_some() && rules.runs_in_background() {
        console.warn("--stop-at cannot see failed work, because this job began without --wait");
    }
}

/// Notes at a terminal that the replies do not show how the work ends, because `--wait` is missing.
pub(super) fn after_replies(request: &ReqArgs, console: &mut Console) {
    let work = followed_work(&request.agent, &request.action);
    if let Some(note) = work.and_then(|work| work.note_without_wait())
        && console.progress
        && request.reply_to.is_none()
    {
        console.say(&format!("note: {note}"));
    }
}

/// Returns the inputs that are given with different values, each with the value that is sent.
fn conflicting_inputs<'a>(action: &Action, pairs: &'a [String]) -> BTreeMap<String, &'a str> {
    let mut last = BTreeMap::new();
    let mut conflicting = BTreeSet::new();
    for (name, text) in pairs.iter().filter_map(|pair| pair.split_once('=')) {
        let name = name.to_lowercase();
        let Some(earlier) = last.insert(name.clone(), text) else { continue };
        // Different texts can mean the same value, as in `noop=yes noop=true`.
        let data_with = |text| action.inputs(&[pairs, &[format!("{name}={text}")]].concat());
        if !conflicting.contains(&name) && earlier != text && data_with(earlier) != data_with(text)
        {
            conflicting.insert(name);
        }
    }
    last.retain(|name, _| conflicting.contains(name));
    last
}
