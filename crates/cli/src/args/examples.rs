//! Examples at the end of every command's help.

use std::fmt::Write;

use clap::Command;

/// A command line, and a comment that says what it is for.
type Example = (&'static str, &'static str);

/// The longest command line whose comment is aligned with the others.
const ALIGNED_MAX: usize = 52;

/// The most examples in the short help.
const SHORT_MAX: usize = 3;

/// The examples in the help of `antiphon` itself.
const FIRST: &[Example] = &[
    ("antiphon lab demo", "three regions on this machine"),
    ("antiphon config new --install --region eu --peer us=broker.us.example.net", ""),
    ("antiphon req puppet disable --job freeze-0107", "rerun until it exits with 0"),
];

/// The examples of all subcommands. The first words of a line decide to which command it belongs.
const EXAMPLES: &[Example] = &[
    ("antiphon lab up --dir /tmp/lab", "start or restart"),
    ("antiphon lab up --dir /tmp/lab --regions 2 --nodes 3", "a small lab"),
    ("antiphon lab add --dir /tmp/lab", "add a region"),
    ("antiphon lab remove sa --dir /tmp/lab", "remove it again"),
    ("antiphon lab demo", "leaves nothing behind"),
    ("antiphon lab status --dir /tmp/lab", "list the running processes"),
    ("antiphon lab down --dir /tmp/lab", "stop the lab"),
    ("antiphon config new --install --region eu", "you can start with one region"),
    ("antiphon config new --install --region eu --peer us=broker.us.example.net", ""),
    ("antiphon config new", "asks for missing values"),
    ("antiphon config new --certificate gw.pem --key gw-key.pem --ca ca.pem --broker nats1", ""),
    ("antiphon config new --install --join ap.join", "join with a signed list"),
    ("antiphon config check gateway.toml", "show problems by line and key"),
    ("antiphon config copy-certificates", "the service runs this too"),
    ("antiphon status", "the gateway on this machine"),
    ("antiphon status --all-gateways", "one row for each gateway"),
    ("antiphon status --gateway us-1", "another gateway, through this one"),
    ("antiphon status --strict", "exit with 1 on a warning"),
    ("antiphon regions", ""),
    ("antiphon regions --watch", "refresh every two seconds"),
    ("antiphon gateways --region us", "the gateways in one region"),
    ("antiphon gateways --sort version", "which ones are not upgraded yet"),
    ("antiphon nodes --region us", "online and offline nodes"),
    ("antiphon nodes --missing", "offline or not replying"),
    ("antiphon nodes --missing --since 7d -o json", "the last week, as JSON"),
    ("antiphon links", "the links of this machine's gateway"),
    ("antiphon links -A --state down", "links that are down, on all gateways"),
    ("antiphon routes", "the next hop to each region"),
    ("antiphon routes us --all", "all routes to region us, used or not"),
    ("antiphon collectives", ""),
    ("antiphon collectives -o json", "for scripts"),
    ("antiphon drops", "counts by reason, and the latest drops"),
    ("antiphon drops --examples 50 -A", "on all gateways"),
    ("antiphon check", "all checks, with pings to nodes"),
    ("antiphon check --wait 2m --strict", "wait until all checks pass"),
    ("antiphon check --pre --config gateway.toml", "before a gateway's first start"),
    ("antiphon check --explain LINK-001", "what a check means"),
    ("antiphon archive incident.gz", "reports and requests of all gateways"),
    ("antiphon status --archive incident.gz", "read the saved state"),
    ("antiphon top", "q quits, ? shows the keys"),
    ("antiphon console", "opens a browser on this machine"),
    ("antiphon console --archive incident.gz", "shows saved reports"),
    ("antiphon topology", ""),
    ("antiphon topology -A -o svg > fabric.svg", "a picture"),
    ("antiphon explain web1.example.net", "why one node is missed"),
    ("antiphon explain --collective mcollective --agent package", ""),
    ("antiphon explain mcollective.node.web1 --what-if down:eu-us", "one link down"),
    ("antiphon trace us", "to a region and back"),
    ("antiphon trace web1.example.net --deliver", "to a node, with a ping"),
    ("antiphon requests", "who sent what, and the outcome"),
    ("antiphon requests 4fd2", "one request, region by region"),
    ("antiphon requests --follow", "new requests as they arrive"),
    ("antiphon audit --caller alice --since 30d", "what Alice did"),
    ("antiphon audit --node web-317 --agent service", "who changed it"),
    ("antiphon audit --agent service --region us -o json", "for scripts"),
    ("antiphon events", "the last hour, then live"),
    ("antiphon events --region us --no-follow", "the last hour in us"),
    ("antiphon drain --wait", "before maintenance; the process exits"),
    ("antiphon undrain", "before the gateway has left"),
    ("antiphon halt --collective mcollective --reason 'bad package' --for 1h", ""),
    ("antiphon halt --caller choria=mallory.mcollective", "one caller's requests"),
    ("antiphon halt --between eu us", "in both directions"),
    ("antiphon halt list", "with issuer and expiry"),
    ("antiphon resume --collective mcollective", "this region's halt"),
    ("antiphon resume --all", "all halts of this region"),
    ("antiphon resume --all --issued-by ap", "those of a lost region"),
    ("antiphon link down us --reason 'line under test'", "uses other routes"),
    ("antiphon link up us", ""),
    ("antiphon observe", "what would be forwarded"),
    ("antiphon observe off --collective mcollective", "forwards its requests"),
    ("antiphon observe on --collective mcollective", ""),
    ("antiphon region list", "the signed list"),
    ("antiphon region list ap", "its revocations and conflicts"),
    ("antiphon region key operator.key", "prints its public key"),
    ("antiphon region request --fabric acme --region ap --ca ca.pem --certificate ap-1.pem", ""),
    ("antiphon region init eu.request us.request --key operator.key > acme.regions", ""),
    ("antiphon region add ap.request --key operator.key > ap.join", ""),
    ("antiphon region update ap --ca both.pem", "the old CA and a new one"),
    ("antiphon region update ap --certificate ap-3.pem", "one more gateway"),
    ("antiphon region revoke ap --gateway ap-2", "a stolen gateway"),
    ("antiphon region revoke ap --crl ca_crl.pem", "everything its CA revoked"),
    ("antiphon region reinstate ap 4fd2a1c0", "undo a revocation"),
    ("antiphon region remove ap", ""),
    ("antiphon region remove ap --save change.regions", "for a second signature"),
    ("antiphon region forget us --node n1.example.net", "a retired machine"),
    ("antiphon region forget shop-17", "a site that has closed"),
    ("antiphon region sign change.regions", "as the second operator"),
    ("antiphon region apply change.regions", "waits for all gateways"),
    ("antiphon region export > acme.regions", ""),
    ("antiphon region identity --folder /etc/antiphon", "if a gateway has no list"),
    ("antiphon policy show", "how often each rule applied"),
    ("antiphon policy check policy.toml", "works without a gateway"),
    ("antiphon policy apply --dry-run policy.toml", "what it would change"),
    ("antiphon policy apply", "reread the configured file"),
    ("antiphon log-level", "the current filter"),
    ("antiphon log-level antiphon_gateway::link=debug,info", "details about links"),
    ("antiphon ping", "uses Choria's configuration"),
    ("antiphon ping -C webserver --names", "names of nodes with a class"),
    ("antiphon ping --lab /tmp/lab --region us", "as a client in region us of a lab"),
    ("antiphon find -F os.family=Debian", "nodes with a fact"),
    ("antiphon find -C webserver -I /^web/", "by class and name pattern"),
    ("antiphon find --dm puppetdb -C web", "look nodes up in PuppetDB"),
    ("antiphon req package status package=openssl --group", ""),
    ("antiphon req service restart service=nginx -C webserver --batch 10", ""),
    ("antiphon req puppet runonce --wait --batch 20 --stop-at 2% --job deploy-4f2a", ""),
    ("antiphon req puppet disable --job freeze-0107", "rerun until it exits with 0"),
    ("antiphon req puppet enable --job thaw-0107 --from-job freeze-0107", ""),
    ("antiphon req rpcutil get_fact fact=os.family", "on all nodes"),
    ("antiphon jobs", "what each job still has to do"),
    ("antiphon jobs show freeze-0107", "its nodes by state"),
    ("antiphon jobs retry freeze-0107", "retry the failed nodes"),
    ("antiphon jobs retry freeze-0107 db1", "only this node"),
    ("antiphon jobs dismiss freeze-0107 db1", "finish without this node"),
    ("antiphon jobs dismiss freeze-0107 --region ap", "finish without a region"),
    ("antiphon jobs forget freeze-0107", ""),
    ("antiphon facts os.family", "how many nodes have each value"),
    ("antiphon facts os.family --show-nodes", "also list the nodes"),
    ("antiphon playbook check upgrade.yaml", "sends no requests"),
    ("antiphon playbook plan upgrade.yaml version=1.2", "the requests it would send"),
    ("antiphon playbook run upgrade.yaml version=1.2", "asks before it continues"),
    ("antiphon playbook resume", "after the run was killed"),
    ("antiphon playbook undo", "undo the latest run"),
    ("antiphon playbook stop", "stop the current run"),
    ("antiphon playbook list", ""),
    ("antiphon playbook show --html run.html", "the latest run, as a page"),
    ("antiphon tasks list", "tasks on the Puppet Server"),
    ("antiphon tasks list --modules ./modules", "tasks in a directory"),
    ("antiphon tasks show package", "description and parameters"),
    ("antiphon tasks run package name=curl action=status -C webserver", ""),
    ("antiphon tasks status 0f3c6a2e9b7d4c5e8a1b2c3d4e5f6071 --wait", "until done"),
    ("antiphon gateway run --config /etc/antiphon/gateway.toml", ""),
    ("antiphon gateway run --config gateway.toml --observe", "forwards nothing"),
    ("antiphon gateway reload", "after you edit its file"),
    ("antiphon gateway reload --whole-region", "all gateways in the region"),
    ("antiphon gateway reload --dry-run", "what would change"),
    ("antiphon gateway forget us-2", "its machine was destroyed"),
    ("antiphon node run --config /etc/choria/server.conf", "a Choria server"),
    ("antiphon node run --config node.toml --emulate 100", "a hundred test nodes"),
    ("antiphon node check /etc/choria/server.conf", "find errors in its files"),
    ("antiphon identity show gateway.pem", "its holder and expiry date"),
    ("antiphon identity verify --config gateway.toml", "against its CA and names"),
    ("antiphon identity verify us-1.pem --config gateway.toml", "another gateway"),
    ("antiphon identity dependents old-ca.pem", "before you remove a CA"),
    ("antiphon identity enrol --config gateway.toml", "uses its [identity.vault]"),
    ("antiphon sim playbook update.yaml --nodes eu=200,us=200 --fail 3%", ""),
    ("antiphon sim run", "a built-in example"),
    ("antiphon sim run fabric.toml --what-if down:eu-us@30s", "with a fault"),
    ("antiphon sim swarm --seeds 1..100", ""),
    ("antiphon sim export > fabric.toml", "the running fabric as a scenario"),
    ("antiphon replay eu-1.jsonl", "all decisions"),
    ("antiphon replay eu-1.jsonl --reason no-route", "why messages were dropped"),
    ("antiphon context add acme --admin unix:/run/antiphon/eu-1.sock", ""),
    ("antiphon context add try --lab /tmp/lab", ""),
    ("antiphon context use try", "from now on; ANTIPHON_CONTEXT=try for one command"),
    ("antiphon context list", ""),
    ("antiphon context remove try", ""),
    ("antiphon version", "of this binary and the gateways"),
    ("antiphon completion bash > /etc/bash_completion.d/antiphon", ""),
    ("antiphon man /usr/local/share/man/man1", ""),
];

/// Appends examples to the help of a command and of all its subcommands.
pub(super) fn append(command: Command) -> Command {
    end_with(within(command, "antiphon"), FIRST)
}

fn within(command: Command, typed: &str) -> Command {
    command.mut_subcommands(|inner| {
        let typed = format!("{typed} {}", inner.get_name());
        let examples = of(&inner, &typed);
        end_with(within(inner, &typed), &examples)
    })
}

/// Returns the examples of a command. A command that requires a subcommand shows the first example
/// of each subcommand.
fn of(command: &Command, typed: &str) -> Vec<Example> {
    let own = EXAMPLES.iter().filter(|(line, _)| begins_with(line, typed)).copied();
    if !command.is_subcommand_required_set() {
        return own.collect();
    }
    let inner = command.get_subcommands().map(|inner| format!("{typed} {}", inner.get_name()));
    let own: Vec<Example> = own.collect();
    let first = |typed: String| own.iter().find(|(line, _)| begins_with(line, &typed)).copied();
    inner.filter_map(first).collect()
}

fn begins_with(line: &str, typed: &str) -> bool {
    line.strip_prefix(typed).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
}

fn end_with(command: Command, examples: &[Example]) -> Command {
    if examples.is_empty() {
        return command;
    }
    let header = *command.get_styles().get_header();
    let section = |examples: &[Example]| format!("{header}Examples:{header:#}{}", lines(examples));
    let short = section(examples.get(..SHORT_MAX).unwrap_or(examples));
    let before = command.get_after_long_help().map(|text| format!("{}\n\n", text.ansi()));
    let long = before.unwrap_or_default() + &section(examples);
    // Any long text makes clap spread the options of `--help` over more lines.
    if long == short {
        command.after_help(short)
    } else {
        command.after_help(short).after_long_help(long)
    }
}

/// Formats each example on a line of its own. Its purpose follows as a shell comment, so that the
/// whole line can be pasted.
fn lines(examples: &[Example]) -> String {
    let commented = examples.iter().filter(|(_, purpose)| !purpose.is_empty());
    let widths = commented.map(|(line, _)| line.len()).filter(|width| *width <= ALIGNED_MAX);
    let width = widths.max().unwrap_or_default();
    let mut text = String::new();
    for (line, purpose) in examples {
        let written = match purpose.is_empty() {
            true => write!(text, "\n  {line}"),
            false => write!(text, "\n  {line:<width$}  # {purpose}"),
        };
        written.expect("writing to a string does not fail");
    }
    text
}
