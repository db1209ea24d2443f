//! Packages on Red Hat and its derivatives: `rpm` and `dnf`.

use super::packages::{Change, Outdated, Package};
use super::{ProgramError, Programs};

const QUERY: &str = "rpm";
const DNF: &str = "dnf";

/// The exit code of `dnf check-update` if there are updates.
const UPDATES_AVAILABLE: i32 = 100;

/// Returns the state of a package.
pub(super) async fn status(programs: &Programs, name: &str) -> Result<Package, ProgramError> {
    const FORMAT: &str = "%|EPOCH?{%{EPOCH}}:{0}| %{VERSION} %{RELEASE} %{ARCH}\n";
    let output = programs.run(QUERY, &["-q", "--qf", FORMAT, "--", name]).await?;
    let unexpected = |answer| ProgramError::Unexpected { program: QUERY.to_owned(), answer };
    match output.code {
        0 => read_status(name, &output.stdout).ok_or_else(|| unexpected(output.stdout)),
        1 => Ok(Package::purged(name, "dnf")),
        _ => Err(unexpected(output.stderr)),
    }
}

/// Parses the state of a package. If several versions are installed, the last line is the newest.
fn read_status(name: &str, stdout: &str) -> Option<Package> {
    let words: Vec<&str> = stdout.lines().last()?.split_whitespace().collect();
    let [epoch, version, release, arch] = words.as_slice() else { return None };
    Some(Package {
        ensure: format!("{version}-{release}"),
        version: Some((*version).to_owned()),
        release: Some((*release).to_owned()),
        epoch: Some((*epoch).to_owned()),
        arch: Some((*arch).to_owned()),
        ..Package::absent(name, "dnf")
    })
}

/// Returns the program that makes a change, with its arguments. `dnf install` also downgrades a
/// package if an older version is given.
pub(super) fn change(package: &Package, change: Change<'_>) -> (&'static str, Vec<String>) {
    let name = &package.name;
    let (verb, wanted) = match change {
        Change::Install(Some(version)) => ("install", format!("{name}-{version}")),
        Change::Install(None) => ("install", name.clone()),
        Change::Update => ("update", name.clone()),
        Change::Uninstall => ("remove", name.clone()),
    };
    (DNF, vec!["-q".to_owned(), "-y".to_owned(), verb.to_owned(), wanted])
}

pub(super) async fn outdated(programs: &Programs) -> Result<Vec<Outdated>, ProgramError> {
    let output = programs.run(DNF, &["-q", "check-update"]).await?;
    if output.code == UPDATES_AVAILABLE {
        return Ok(read_outdated(&output.stdout));
    }
    output.success(DNF).map(|_| Vec::new())
}

/// Parses lines of the form `name.arch version repository`. They are followed by a list of obsolete
/// packages with their replacements, which are not updates.
fn read_outdated(text: &str) -> Vec<Outdated> {
    let updates = text.lines().take_while(|line| !line.starts_with("Obsoleting"));
    let update = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [package, version, repo] = words.as_slice() else { return None };
        let (package, _) = package.rsplit_once('.')?;
        let (version, repo) = ((*version).to_owned(), (*repo).to_owned());
        Some(Outdated { package: package.to_owned(), version, repo })
    };
    updates.filter_map(update).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_of_several_versions_counts() {
        let package = read_status("kernel", "0 6.1 1.el9 x86_64\n0 6.2 1.el9 x86_64\n").unwrap();
        assert_eq!(package.ensure, "6.2-1.el9");
        assert_eq!(read_status("kernel", "what"), None);
    }

    #[test]
    fn lines_of_check_update_are_read() {
        let text = "\n\
            bash.x86_64        5.1.8-9.el9    baseos\n\
            Obsoleting Packages\n\
            grub2-tools.x86_64 1:2.06-70.el9  baseos\n\
            \x20   grub2-tools.x86_64 1:2.02-9.el9 @anaconda\n";
        let outdated = read_outdated(text);
        assert_eq!(outdated.len(), 1, "{outdated:?}");
        let first = outdated.first().unwrap();
        assert_eq!((first.package.as_str(), first.repo.as_str()), ("bash", "baseos"));
    }
}
