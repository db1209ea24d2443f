//! Converts the text of a configuration file into a [`Config`], or into a list of all its problems.

use std::path::Path;

use antiphon_broker::{MonitorUrl, ServerUrl};
use antiphon_config::{BrokerSection, File, Problems, Program, Table};
use antiphon_core::{GatewayId, Incarnation};
use antiphon_errors::with_sources;
use serde::Deserialize;

use super::{
    AUDIT_BYTES_DEFAULT, AUDIT_KEEP_DEFAULT, AuditFile, Broker, Config, DRAIN_GRACE_DEFAULT,
    LOG_FILTER_DEFAULT, Log, StandbyFile, Teams,
    admin::admin,
    core_keys,
    files::Files,
    identity::identity,
    link::{address, link},
    memory::MemoryDefaults,
    policy, regions, setup,
    vouch::vouch,
};
use crate::record::{self, Record};

/// Least disk space for the audit log or a recording. With less, a busy region would keep only a
/// few minutes.
const DISK_BYTES_MIN: u64 = 1 << 20;

#[derive(PartialEq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LogFormat {
    Text,
    Json,
}

pub(super) fn config(path: &Path, text: &str) -> Result<Config, Problems> {
    let file = File::parse(path, text, Program::Gateway)?;
    let config = read(path, &file);
    let (config, warnings) = file.findings().accept(config)?;
    let mut warnings = [file.escapes(), warnings].concat();
    warnings.sort_by_key(|warning| (warning.file != path, warning.line.unwrap_or(usize::MAX)));
    Ok(Config { warnings, text: text.to_owned(), ..config })
}

/// Builds the configuration. Reads all sections before it returns `None` for an invalid one, so that
/// all problems are reported.
pub(super) fn read(path: &Path, file: &File<'_>) -> Option<Config> {
    let root = file.root();
    let policy_file = "the policy file, which [policy] file names";
    root.misplaced(
        &["default", "accept", "follow_halts", "halts", "carriers", "shut_out"],
        policy_file,
    );
    root.section("limits")
        .misplaced(&["caller", "region", "regions", "answers", "events"], policy_file);
    let teams = if root.flag("separate_teams").or(false) { Teams::Separate } else { Teams::One };
    let files = Files::new(&root);
    let link = link(&root, &files);
    let identity = identity(&root, link.as_ref(), &files);
    let gateway = identity.gateway.as_ref();
    let broker = broker(&root.section("broker"), &files);
    // Not taken from `broker`, which lacks it while one of its files is missing.
    let nodes_ca = root.section("broker").section("tls").path("ca").optional();
    let vouch = vouch(&root, identity.region.as_ref(), nodes_ca.as_deref(), &files);
    let policy = policy::source(&root.section("policy"), teams, &files);
    let admin = admin(&root.section("admin"), gateway, &files);
    let audit = audit(&root.section("audit"), gateway);
    let record = record(&root.section("record"));
    let log = log(&root.section("log"));
    let http = root.section("http").text("listen").try_map(address).optional();
    let drain_grace = root.section("drain").duration("grace").or(DRAIN_GRACE_DEFAULT);
    let accepted_warnings = root.section("check").texts("accept").try_each(check_code).or_default();
    let intake_bytes = root.section("limits").bytes("intake_bytes").positive();
    let memory = MemoryDefaults::of(antiphon_host::memory::bytes_max());
    let intake_bytes = intake_bytes.or(memory.intake_bytes);
    let is_named = identity.fabric.is_some() && identity.region.is_some() && gateway.is_some();
    // An invalid name has been reported. The other keys are still checked, with a name in its place.
    let mut core = antiphon_core::Config::new(
        identity.fabric.or_else(|| "invalid".parse().ok())?,
        identity.region.or_else(|| "invalid".parse().ok())?,
        identity.gateway.or_else(|| "invalid".parse().ok())?,
        Incarnation(0),
    );
    core.hints.monitors = !broker.monitors.is_empty();
    core.limits.queue_spare_bytes = memory.queue_spare_bytes;
    core.limits.window_spare_bytes = memory.window_spare_bytes;
    core_keys::read(&root, teams, &mut core);
    let list_file = regions::read(&root, &identity.naming.uris, &mut core);
    let replace = super::buckets::read(&root.section("buckets"), &mut core);
    let config = Config {
        file: path.into(),
        setup: setup::of(path),
        removed: setup::removed(path).unwrap_or_default(),
        standby: if policy.file.is_some() { None } else { StandbyFile::beside(path) },
        text: String::new(),
        always_observes: false,
        list_file,
        core,
        broker,
        link: link?,
        naming: identity.naming,
        vault: identity.vault,
        policy,
        vouch,
        admin: admin?,
        http,
        drain_grace,
        accepted_warnings,
        intake_bytes,
        replace,
        audit,
        record,
        log,
        folders: file.folders(),
        warnings: Vec::new(),
    };
    warn_of_certificates(&config, &root);
    super::spoke_case::warn(&config.core, &root);
    is_named.then_some(config)
}

/// Accepts a text that has the form of a check's code. Only the command knows which checks exist.
fn check_code(text: String) -> Result<String, String> {
    let is_code = text.split_once('-').is_some_and(|(group, number)| {
        let is_upper = |byte: u8| byte.is_ascii_uppercase() || byte.is_ascii_digit();
        (1..=8).contains(&group.len())
            && number.len() == 3
            && group.bytes().all(is_upper)
            && number.bytes().all(|byte| byte.is_ascii_digit())
    });
    if is_code {
        Ok(text)
    } else {
        Err(format!("{text:?} is not the code of a check, such as MEMB-012"))
    }
}

fn warn_of_certificates(config: &Config, root: &Table<'_>) {
    let vouch = config.vouch.iter().flat_map(|vouching| vouching.settings().warnings());
    for (key, reason) in vouch.chain(config.untrusted_certificates()) {
        root.warn(&key, reason);
    }
    if let Some(expiry) = config.vouch.as_ref().and_then(|vouching| vouching.expiry()) {
        let cure = config.setup.vouch_renewal();
        let reason = format_args!(
            "{expiry}, so only a sibling can vouch for callers of other regions: {cure}"
        );
        root.warn("vouch.certificate", reason);
    }
    let Ok(loaded) = config.link.tls.credentials() else { return };
    for (ca, regions) in loaded.credentials.trust().shared_cas() {
        let regions = regions.into_iter().collect::<Vec<_>>().join(", ");
        let reason = format_args!(
            "the CA {ca} may issue certificates for several regions ({regions}), so that each can \
             run gateways in the name of the others: bind every region to a CA of its own"
        );
        root.warn("identity.cas", reason);
    }
}

fn broker(table: &Table<'_>, files: &Files) -> Broker {
    let common = BrokerSection::read(table, str::parse);
    let monitors: Vec<MonitorUrl> = table.each("monitors").or_default();
    for (needs_tls, reason) in [
        (common.servers.iter().any(ServerUrl::wants_tls), "a server URL begins with tls://"),
        (monitors.iter().any(MonitorUrl::wants_tls), "a monitor URL begins with https://"),
        (common.handshake_first, "broker.handshake_first is set"),
    ] {
        if needs_tls && !table.has("tls") {
            table.problem("tls", format_args!("is missing, but {reason}"));
        }
    }
    table.keep_loaded("", common.auth.check().map_err(|error| with_sources(&error)));
    Broker { common, tls: files.tls(table), monitors }
}

fn audit(table: &Table<'_>, gateway: Option<&GatewayId>) -> Option<AuditFile> {
    let inputs = table.flag("inputs").or(false);
    let bytes_max = disk_bytes(table, AUDIT_BYTES_DEFAULT);
    let keep = table.duration("keep").or(AUDIT_KEEP_DEFAULT);
    let file = table.text("file").optional()?;
    let file = table.resolve(file.replace("{gateway}", gateway?.as_str()));
    if file.is_dir() {
        table.problem("file", format_args!("{} is a folder", file.display()));
    }
    Some(AuditFile { file, inputs, bytes_max, keep })
}

fn record(table: &Table<'_>) -> Option<Record> {
    let bytes_max = disk_bytes(table, record::BYTES_DEFAULT);
    Some(Record { folder: table.path("folder").optional()?, bytes_max })
}

fn disk_bytes(table: &Table<'_>, default: u64) -> u64 {
    let reason = format!("must be at least {DISK_BYTES_MIN}");
    table.bytes("bytes_max").check(|bytes| *bytes >= DISK_BYTES_MIN, reason).or(default)
}

fn log(table: &Table<'_>) -> Log {
    let filter = table.text("filter").or(LOG_FILTER_DEFAULT);
    if let Err(error) = tracing_subscriber::EnvFilter::try_new(&filter) {
        table.problem("filter", format_args!("{filter:?} is not a valid filter: {error}"));
    }
    Log { json: table.get("format").optional() == Some(LogFormat::Json), filter }
}
