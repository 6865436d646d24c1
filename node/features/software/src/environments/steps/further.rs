//! Installs Debian's system, npm's packages and single programs, by the steps of `further.sh`.

use std::ffi::OsString;
use std::io;

use rc_node_packages::further_packages::LIBRARIES_SUFFIX;
use rc_node_sandbox::SystemRoot;

use super::super::activation::ActivationVariables;
use super::super::directory::{PREFIX, SYSTEM, SYSTEM_PATH, StoredEnvironment};
use super::super::error::InstallStop;
use super::super::plan::{InstallPlan, PlanPurpose};
use super::super::{blocking, files};
use super::{InstallSteps, VariableList, arguments};
use crate::LockSection;
use crate::lock::{DEBIAN_STAGES, PackageKind};
use crate::npm_lock::NpmLock;

/// The directory below the prefix into which `further.sh` puts the libraries that the device lacks.
const LIBRARIES_DIR: &str = "lib/rc-node-libraries";

impl InstallSteps<'_> {
    /// `name` is for errors.
    async fn step(&self, step: &str, more: Vec<OsString>, env: VariableList, name: &str) -> Result<(), InstallStop> {
        let argv = arguments(&["sh", "-ec", include_str!("further.sh"), "sh", step], [&self.prefix, &self.pack]);
        self.start([argv, more].concat(), env).await?.checked(name).map(drop)
    }

    /// All later steps run inside that system, as commands will.
    pub(super) async fn install_system(
        &mut self,
        plan: &InstallPlan,
        base: Option<&StoredEnvironment>,
    ) -> Result<(), InstallStop> {
        let system = SystemRoot::new(self.dirs.target.path().join(SYSTEM));
        match base {
            Some(base) => self.copy_base(base).await?,
            None => {
                self.step("unpack_system", vec![self.prefix.with_file_name(SYSTEM).into()], Vec::new(), "tar").await?
            }
        }

        self.system = Some(system.clone().for_installing());
        self.path = SYSTEM_PATH.into();
        if base.is_none() {
            self.step("install_base", Vec::new(), Vec::new(), "dpkg").await?;
        }
        if plan.purpose == PlanPurpose::Commands {
            let rest = plan.section.files().filter(|(_, package)| package.subdir == DEBIAN_STAGES[2]);
            let rest = rest.map(|(path, _)| self.pack.join(path).into()).collect();
            self.step("complete_system", rest, Vec::new(), "dpkg").await?;
        }
        self.system = Some(system);
        Ok(())
    }

    /// Hard links would let install scripts change the files of other environments.
    async fn copy_base(&self, base: &StoredEnvironment) -> io::Result<()> {
        for name in [PREFIX, SYSTEM] {
            let [from, to] = [base.dir.path(), self.dirs.target.path()].map(|dir| dir.join(name));
            let owner = self.sandbox.other_user();
            blocking(move || files::copy_tree(&from, &to, owner)).await?;
        }
        Ok(())
    }

    /// Adds npm's packages and single programs to an environment with these variables.
    pub(super) async fn install_programs(
        &self,
        section: &LockSection,
        variables: &mut ActivationVariables,
    ) -> Result<(), InstallStop> {
        let env = variables.for_command(&self.path, &self.home);
        if !section.npm.is_empty() {
            let lock = NpmLock::read(&section.npm_lock);
            let programs = arguments(&[], lock.programs());
            for (name, text) in lock.project(&self.pack.join("npm")) {
                self.add_to_pack(name, text).await?;
            }
            self.step("install_npm", programs, env.clone(), "npm").await?;
            variables.set("NODE_PATH", &self.prefix.join("npm/node_modules"));
        }

        let files = section.files().filter(|(_, package)| package.kind() == PackageKind::Program);
        let (archives, mut programs): (Vec<_>, Vec<_>) = files.partition(|(_, it)| it.name.ends_with(LIBRARIES_SUFFIX));
        // An interpreter comes before its scripts.
        programs.sort_by_key(|(_, program)| std::cmp::Reverse(program.bytes));
        for (path, program) in programs {
            let archive = archives.iter().find(|(_, it)| it.name.strip_suffix(LIBRARIES_SUFFIX) == Some(&program.name));
            let mut words = vec![self.pack.join(path).into(), (&program.name).into()];
            words.extend(archive.map(|(path, _)| self.pack.join(path).into()));
            self.step("install_program", words, env.clone(), &format!("the check of {}", program.name)).await?;
        }
        if self.dirs.target.path().join(PREFIX).join(LIBRARIES_DIR).exists() {
            variables.set("LD_LIBRARY_PATH", &self.prefix.join(LIBRARIES_DIR));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    #[ignore = "needs npm"]
    fn install_scripts_run_although_npm_wants_them_approved() {
        rc_rig::needs!(Program("npm"));
        let dir = tempfile::tempdir().unwrap();
        // With this setting, npm 11 refuses the scripts that npm 12 skips.
        let script = r#"export HOME=$PWD npm_config_offline=true; mkdir package pack
            echo '{"name": "a", "version": "1.0.0", "scripts": {"install": "touch built"}}' >package/package.json
            tar -czf a.tgz package; cd pack; echo "{\"dependencies\": {\"a\": \"file:$HOME/a.tgz\"}}" >package.json
            npm install --package-lock-only --no-audit; sed -i "s,file:../a.tgz,file:$HOME/a.tgz," package-lock.json
            npm_config_strict_allow_scripts=true sh -ec "$0" sh install_npm "$HOME/env" "$PWD""#;
        let mut shell = std::process::Command::new("sh");
        let output = shell.args(["-ec", script, include_str!("further.sh")]).current_dir(&dir).output().unwrap();
        assert!(dir.path().join("env/npm/node_modules/a/built").exists(), "{output:?}");
    }
}
