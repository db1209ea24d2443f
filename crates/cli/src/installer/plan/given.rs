//! The plan for an installation with `--join` or `--seed`, whose values all come from options.

use std::path::absolute;

use antiphon_admin::regions::RegionList;
use antiphon_core::RegionId;
use toml_edit::value;

use super::{Plan, parse_generated};
use crate::{
    Failure,
    identity::holder::check_dialable,
    installer::{
        Args,
        args::address,
        copy::Sources,
        document::{get, list, set_in, texts},
        folder::{self, FileCopy, Role},
        is_there,
        read::{answers::Answers, join::Join},
        stop,
    },
};

impl Plan<'_> {
    /// Plans a new configuration, with copies of all files that it names.
    pub(super) fn use_answers(&mut self, args: &Args, mut answers: Answers) -> Result<(), Failure> {
        let mut files = vec![
            (&mut answers.ca, folder::CA, Role::Ca),
            (&mut answers.key, folder::KEY, Role::Key),
            (&mut answers.certificate, folder::CERTIFICATE, Role::Certificate),
        ];
        if let Some(join) = &mut answers.join {
            files.push((&mut join.file, folder::LIST, Role::Public));
        }
        if let Some(vouch) = &mut answers.vouch {
            files.push((&mut vouch.key, folder::VOUCH_KEY, Role::Key));
            files.push((&mut vouch.certificate, folder::VOUCH_CERTIFICATE, Role::Certificate));
        }
        for (file, name, role) in files {
            let copy = FileCopy::new(name, file, role);
            if !args.force && self.folder.differs(name, &copy.read()?, role) {
                return Err(is_there(&self.folder.file(name)));
            }
            self.copies.push(copy);
            *file = name.into();
        }
        answers.transit = self.transit(args);
        answers.may_lose = self.may_lose(args);
        self.document = parse_generated(&answers.text())?;
        self.warnings.extend(answers.warnings());
        self.sources = None;
        self.follow_copies();
        if let Some(join) = &answers.join {
            self.find_siblings(&join.list, &answers.region, answers.advertise.port());
        }
        Ok(())
    }

    /// Plans a later run, which sets the keys and replaces the files that its options name.
    pub(super) fn change_installed(
        &mut self,
        args: &Args,
        join: Option<&Join>,
    ) -> Result<(), Failure> {
        self.require_same_membership(args)?;
        if let Some(join) = join {
            self.use_list(args, join, None)?;
        }
        for (is_given, section, key, values) in [
            (!args.broker.is_empty(), "broker", "servers", list(&args.broker)),
            (!args.monitor.is_empty(), "broker", "monitors", list(&args.monitor)),
            (!args.collective.is_empty(), "export", "collectives", list(&args.collective)),
        ] {
            if is_given {
                set_in(&mut self.document, section, key, &values);
            }
        }
        if let Some(address) = &args.advertise {
            check_dialable("--advertise", address)?;
            set_in(&mut self.document, "link", "advertise", &value(address.to_string()));
        }
        let files: [(_, &[&str], _, _); 5] = [
            (&args.ca, &["link", "tls", "ca"], folder::CA, Role::Ca),
            (&args.key, &["link", "tls", "key"], folder::KEY, Role::Key),
            (
                &args.certificate,
                &["link", "tls", "certificate"],
                folder::CERTIFICATE,
                Role::Certificate,
            ),
            (&args.vouch_key, &["vouch", "key"], folder::VOUCH_KEY, Role::Key),
            (
                &args.vouch_certificate,
                &["vouch", "certificate"],
                folder::VOUCH_CERTIFICATE,
                Role::Certificate,
            ),
        ];
        for (given, keys, name, role) in files {
            if let Some(file) = given {
                self.require_values(keys, [name])?;
                self.copies.push(FileCopy::new(name, &absolute(file)?, role));
            }
        }
        self.follow_copies();
        Ok(())
    }

    /// Fails unless the options that place the gateway in a fabric repeat what is installed.
    fn require_same_membership(&self, args: &Args) -> Result<(), Failure> {
        self.require_values(&["fabric"], &args.fabric)?;
        self.require_values(&["region"], &args.region)?;
        self.require_values(&["gateway"], &args.gateway)?;
        self.require_values(&["link", "seeds"], &args.seed)?;
        self.require_values(&["link", "peers"], &args.hub)?;
        for (region, name) in &args.names {
            self.require_values(&["identity", "names", region.as_str()], [name])?;
        }
        Ok(())
    }

    pub(super) fn require_values(
        &self,
        keys: &[&str],
        given: impl IntoIterator<Item: ToString>,
    ) -> Result<(), Failure> {
        let installed = texts(get(&self.document, keys));
        let mut given = given.into_iter().map(|value| value.to_string());
        match given.find(|value| !installed.contains(&value.as_str())) {
            None => Ok(()),
            Some(value) => Err(stop(format_args!(
                "{} exists already, without {value} in {}: edit it, or use --force to replace it",
                self.folder.file(folder::CONFIG).display(),
                keys.join(".")
            ))),
        }
    }

    /// Follows the renewals of the gateway's certificate, key and CA, as far as this run copies them.
    fn follow_copies(&mut self) {
        if let Err(reason) = self.folder.require_protected() {
            self.warnings.push(format!("renewed certificates are not copied, because {reason}"));
            return;
        }
        for copy in self.copies.iter().filter(|copy| copy.original != self.folder.file(&copy.name))
        {
            self.sources.get_or_insert_with(|| Sources::in_place(self.folder)).follow(copy);
        }
    }

    /// Notes the addresses of the region's other gateways. One behind a firewall is listed without an address, but
    /// its siblings can dial its host at `port`.
    pub(super) fn find_siblings(&mut self, list: &RegionList, region: &RegionId, port: u16) {
        let gateways =
            list.member_description(region).into_iter().flat_map(|region| &region.gateways);
        let others = gateways.filter(|(name, _)| !self.has_text(&["gateway"], name.as_str()));
        let addresses = others.filter_map(|(_, listed)| {
            listed.address.clone().or_else(|| address(listed.host.as_deref()?, port).ok())
        });
        self.siblings = addresses.collect();
    }
}
