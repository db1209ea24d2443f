//! Processes whose name servers, log or disks fail on demand. `chaos/sickness.c` lists the faults.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
};

/// A program that runs `antiphon`, and the faults of its processes.
#[derive(Debug)]
pub struct SickHost {
    program: PathBuf,
}

impl SickHost {
    /// Writes the program into a folder. It has one worker thread, so that any blocked task shows.
    ///
    /// # Panics
    /// If there is no C compiler.
    #[must_use]
    pub fn new(folder: &Path) -> Self {
        let library = folder.join("sickness.so");
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/chaos/sickness.c");
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", source, "-ldl", "-o"]).arg(&library);
        assert!(compiler.status().expect("a C compiler").success());
        let script = format!(
            "#!/bin/sh\nTOKIO_WORKER_THREADS=1 SICKNESS=\"$0\" LD_PRELOAD='{}' exec '{}' \"$@\"\n",
            library.display(),
            std::path::absolute(crate::program()).expect("a path").display()
        );
        let program = folder.join("antiphon-sick");
        fs::write(&program, script).expect("the folder can be written");
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("our own file");
        Self { program }
    }

    /// Returns the program to run in place of `antiphon`.
    #[must_use]
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Begins a fault.
    pub fn begin(&self, fault: &str) {
        fs::write(self.program.with_extension(fault), "").expect("the folder can be written");
    }

    /// Ends a fault.
    pub fn end(&self, fault: &str) {
        fs::remove_file(self.program.with_extension(fault)).expect("the fault has begun");
    }
}
